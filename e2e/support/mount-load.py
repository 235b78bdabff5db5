"""
Programs that work on the mounts /mnt/a and /mnt/b of one volume, while a test replaces the process of /mnt/a.

With the argument `crash`, calls on /mnt/a may fail with EIO, but no success may be wrong. Each program
appends a byte to /run/load/NAME for each step, until /run/stop exists.
"""

import errno, fcntl, itertools, mmap, os, random, sqlite3, sys, time, traceback

CRASH = 'crash' in sys.argv
ABORTED = {errno.ECONNABORTED} if 'aborts' in sys.argv else set()
EXPECTED = {errno.EIO} | ABORTED if CRASH else set()


def steps():
    with open(f'/run/load/{name}', 'ab', 0) as progress:
        for n in itertools.count():
            if os.path.exists('/run/stop'): return
            yield n
            progress.write(b'.')
            time.sleep(0.02)


class allowing:
    def __init__(self, errors): self.errors = errors
    def __enter__(self): pass
    def __exit__(self, kind, error, trace): return isinstance(error, OSError) and error.errno in self.errors


def appends():
    kept = []
    for n in steps():
        with allowing(EXPECTED):
            # The kernel splits a write at a page boundary, and a crash can keep one half. No line of 16 bytes crosses one.
            lines = [b'%13d %d\n' % (n, i) for i in range(6)]
            with open('/mnt/a/log', 'ab', 0) as file:
                for line in lines[:3]: file.write(line)
                if n % 2:
                    os.fsync(file.fileno())
                    kept += lines[:3]
                for line in lines[3:]: file.write(line)
            kept += lines
    found = open('/mnt/b/log', 'rb').readlines()
    assert len(found) == len(set(found)), 'an append is doubled'
    assert kept and not set(kept) - set(found), f'appends are lost: {set(kept) - set(found)}'


def saves():
    os.mkdir('/mnt/a/saves')
    kept = []
    for n in steps():
        with allowing(EXPECTED):
            os.mkdir(f'/mnt/a/saves/{n}')
            with open(f'/mnt/a/saves/{n}/f', 'xb', 0) as file:
                for _ in range(4): file.write(b'%8d' % n * 999)
                os.fchmod(file.fileno(), 0o640)
            kept.append(n)
    for n in kept:
        assert open(f'/mnt/b/saves/{n}/f', 'rb').read() == b'%8d' % n * 999 * 4, n
        assert os.stat(f'/mnt/b/saves/{n}/f').st_mode & 0o777 == 0o640, n


def reader():
    with open('/mnt/a/read', 'wb') as file: file.write(b'r' * 300_000)
    fd = os.open('/mnt/a/read', os.O_RDONLY)
    for _ in steps():
        with allowing(ABORTED):
            os.posix_fadvise(fd, 0, 0, os.POSIX_FADV_DONTNEED)
            assert os.pread(fd, 9, 200_000) == b'r' * 9
            assert 'read' in os.listdir('/mnt/a')


def turns(mount, errors):
    """A holder whose write succeeds has had the lock throughout, so no one has signed in since it did."""
    for n in steps():
        with allowing(errors), open(f'{mount}/turns', 'ab', 0) as file:
            fcntl.lockf(file, fcntl.LOCK_EX)
            with open('/run/holder', 'w') as local: local.write(name)
            time.sleep(0.03)
            holder = open('/run/holder').read()
            file.write(b'x')
            # After a crash, /mnt/a signs in without its lock, and learns that only at its write.
            assert holder == name or (CRASH and mount == '/mnt/b'), 'the lock has two holders'


def database(mount, rival):
    db = sqlite3.connect(f'{mount}/db', timeout=120, isolation_level=None)
    db.execute('create table if not exists t (mount, n)')
    for n in steps():
        # SQLite polls for its locks, so a writer that runs ahead can starve the other.
        while os.path.getsize(f'/run/load/{rival}') < n and not os.path.exists('/run/stop'): time.sleep(0.02)
        db.execute('insert into t values (?, ?)', (mount, n))
    assert db.execute('select count(*) from t where mount = ?', (mount,)).fetchone() == (n + 1,)
    assert db.execute('pragma integrity_check').fetchone() == ('ok',)


def deleted():
    """Random changes of a deleted file, by calls and through one mapping, against a model."""
    chance, model = random.Random(1), bytearray(300_000)
    fd = os.open('/mnt/a/deleted', os.O_RDWR | os.O_CREAT)
    os.ftruncate(fd, len(model))
    os.unlink('/mnt/a/deleted')
    mapping = mmap.mmap(fd, len(model))
    for n in steps():
        at, data = chance.randrange(250_000), chance.randbytes(chance.randrange(1, 50_000))
        model[at:at + len(data)] = data
        if n % 2: mapping[at:at + len(data)] = data
        else: os.pwrite(fd, data, at)
        assert os.pread(fd, 400_000, 0) == model
        assert os.fstat(fd).st_nlink == 0
    os.fsync(fd)


def holder():
    """Holds a lock for the whole run, against a rival that tries it and one that waits."""
    own, waiter, rival = (open(f'{mount}/held', 'a') for mount in ('/mnt/a', '/mnt/a', '/mnt/b'))
    fcntl.flock(own, fcntl.LOCK_EX)
    if os.fork() == 0:
        fcntl.flock(waiter, fcntl.LOCK_EX)
        assert os.path.exists('/run/stop'), 'the waiter has the lock too'
        return
    for _ in steps():
        with allowing({errno.EAGAIN}):
            fcntl.flock(rival, fcntl.LOCK_EX | fcntl.LOCK_NB)
            assert False, 'the rival has the lock too'
    fcntl.flock(own, fcntl.LOCK_UN)
    assert os.wait()[1] == 0


programs = dict(appends=appends, saves=saves, reader=reader, turns_a=lambda: turns('/mnt/a', EXPECTED), turns_b=lambda: turns('/mnt/b', ()))
if not CRASH:
    programs.update(db_a=lambda: database('/mnt/a', 'db_b'), db_b=lambda: database('/mnt/b', 'db_a'), deleted=deleted, holder=holder)
for name in ('db', 'turns'): open(f'/mnt/a/{name}', 'a').close()
os.mkdir('/run/new')
for name in programs: open(f'/run/new/{name}', 'w').close()
os.rename('/run/new', '/run/load')
for name, program in programs.items():
    if os.fork() > 0: continue
    try: program()
    except BaseException:
        traceback.print_exc()
        os._exit(1)
    os._exit(0)
for _ in programs:
    if os.wait()[1] != 0:
        open('/run/stop', 'w').close()
        sys.exit(1)
