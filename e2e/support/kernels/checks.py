"""Usage: checks.py CHECK MOUNT OTHER_MOUNT. Runs in the guest, on two mounts of one volume."""

import errno
import fcntl
import mmap
import os
import signal
import sqlite3
import subprocess
import sys
import time
from multiprocessing import Process

check, one, other = sys.argv[1:4]
# Longer than the time after a change for which a mount grants only short timeouts.
QUIET_SECONDS = 4
# Far below the long timeout of ten minutes, with room for the emulator.
VISIBLE_SECONDS = 20
ROUNDS = 10


def put(path, text, mode='w'):
    with open(path, mode) as file:
        file.write(text)


def get(path):
    with open(path) as file:
        return file.read()


def outcome(function, *arguments):
    try:
        return function(*arguments)
    except OSError as error:
        return errno.errorcode[error.errno]


def equal(actual, expected):
    assert actual == expected, f'expected {expected!r}, got {actual!r}'


def eventually(what, condition):
    deadline = time.monotonic() + VISIBLE_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f'timed out: {what}'
        time.sleep(0.1)


def on_both_mounts(function, name):
    processes = [Process(target=function, args=(f'{mount}/{name}',)) for mount in (one, other)]
    for process in processes:
        process.start()
    for process in processes:
        process.join()
        equal(process.exitcode, 0)


def is_locked(path):
    script = 'import fcntl, sys; fcntl.lockf(open(sys.argv[1], "r+"), fcntl.LOCK_EX | fcntl.LOCK_NB)'
    result = subprocess.run([sys.executable, '-c', script, path], capture_output=True, text=True)
    assert result.returncode == 0 or 'BlockingIOError' in result.stderr, result.stderr
    return result.returncode != 0


def worker_of(mount):
    device = os.stat(mount).st_dev
    prefix = f'{os.major(device)}:{os.minor(device)}.'
    (name,) = (each for each in os.listdir('/run/gluster/mounts') if each.startswith(prefix))
    return int(name.removeprefix(prefix))


def coherence():
    def read(d):
        return get(f'{d}/f')

    def stat(d):
        result = os.stat(f'{d}/f')
        return result.st_mode, result.st_size, result.st_nlink

    def listing(d):
        return sorted(os.listdir(d))

    changes = {
        'append': (read, lambda d: put(f'{d}/f', 'more', 'a')),
        'overwrite': (read, lambda d: put(f'{d}/f', 'new', 'r+')),
        'truncate': (stat, lambda d: os.truncate(f'{d}/f', 200_000)),
        'chmod': (stat, lambda d: os.chmod(f'{d}/f', 0o600)),
        'link': (stat, lambda d: os.link(f'{d}/f', f'{d}/n')),
        'unlink': (stat, lambda d: os.unlink(f'{d}/f')),
        'create': (listing, lambda d: put(f'{d}/n', 'new')),
        'rename': (listing, lambda d: os.rename(f'{d}/f', f'{d}/n')),
        'replace': (read, lambda d: os.rename(f'{d}/g', f'{d}/f')),
    }
    for name in changes:
        os.mkdir(f'{one}/{name}')
        put(f'{one}/{name}/f', 'old')
        put(f'{one}/{name}/g', 'other')
    time.sleep(QUIET_SECONDS)
    for name, (observe, change) in changes.items():
        there, here = f'{one}/{name}', f'{other}/{name}'
        before = observe(here)
        change(there)
        after = outcome(observe, there)
        assert after != before, name
        eventually(name, lambda: outcome(observe, here) == after)


def locks():
    for lock in fcntl.lockf, fcntl.flock:

        def count(path):
            fd = os.open(path, os.O_RDWR)
            for _ in range(ROUNDS):
                lock(fd, fcntl.LOCK_EX)
                os.pwrite(fd, b'%d' % (int(os.pread(fd, 64, 0)) + 1), 0)
                lock(fd, fcntl.LOCK_UN)

        put(f'{one}/{lock.__name__}', '0')
        on_both_mounts(count, lock.__name__)
        path = f'{one}/{lock.__name__}'
        with open(path) as file:
            lock(file, fcntl.LOCK_SH)
            equal(file.read(), str(2 * ROUNDS))

    def transact(path):
        database = sqlite3.connect(path, timeout=600, isolation_level=None)
        for _ in range(ROUNDS):
            database.execute('update counter set n = n + 1')

    subprocess.run(['sqlite3', f'{one}/db', 'create table counter as select 0 as n'], check=True)
    on_both_mounts(transact, 'db')
    equal(sqlite3.connect(f'{other}/db').execute('select n from counter').fetchall(), [(2 * ROUNDS,)])


def appends():
    def append(path):
        fd = os.open(path, os.O_WRONLY | os.O_APPEND)
        for _ in range(ROUNDS):
            os.write(fd, b'line\n')
        os.fsync(fd)

    put(f'{one}/log', '')
    on_both_mounts(append, 'log')
    eventually('all lines', lambda: get(f'{one}/log') == 'line\n' * 2 * ROUNDS)


def handover():
    locked, deleted = (os.open(f'{one}/{name}', os.O_RDWR | os.O_CREAT) for name in ('held', 'gone'))
    fcntl.lockf(locked, fcntl.LOCK_EX)
    os.write(locked, b'before')
    os.write(deleted, b'deleted')
    os.unlink(f'{one}/gone')
    mapping = mmap.mmap(locked, 6)
    subprocess.run(['ashlar', 'remount', one], check=True)
    equal(is_locked(f'{other}/held'), True)
    equal(os.pread(deleted, 64, 0), b'deleted')
    mapping[:] = b'after.'
    mapping.flush()
    mapping.close()
    os.close(locked)
    equal(is_locked(f'{other}/held'), False)
    eventually('the mapped write', lambda: get(f'{other}/held') == 'after.')


def recover():
    put(f'{one}/intact', 'intact')
    reader = os.open(f'{one}/intact', os.O_RDONLY)
    writer, holder = (os.open(f'{one}/{name}', os.O_RDWR | os.O_CREAT) for name in ('dirty', 'lock'))
    fcntl.lockf(holder, fcntl.LOCK_EX)
    os.write(writer, b'unsynced')
    pid = worker_of(one)
    os.kill(pid, signal.SIGKILL)
    eventually('the exit', lambda: not os.path.exists(f'/proc/{pid}/exe'))
    equal(os.read(reader, 64), b'intact')
    equal(outcome(os.fsync, writer), 'EIO')
    equal(outcome(os.write, holder, b'x'), 'EIO')
    put(f'{one}/later', 'later')
    eventually('the new file', lambda: outcome(get, f'{other}/later') == 'later')
    eventually('the free lock', lambda: not is_locked(f'{other}/lock'))


{each.__name__: each for each in (coherence, locks, appends, handover, recover)}[check]()
print(check, 'holds')
