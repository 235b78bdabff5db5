/**
 * Machine: private pid, mount and network namespaces with overlays of the directories that a server
 * writes to, for daemons that use the system's paths and ports. Its processes are killed with it.
 * Needs root and overlayfs.
 */

import { type ChildProcess, type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isAlive, type Outcome, run, type RunOptions, succeed } from './processes.ts'
import { abortMountsOf } from './stuck-mounts.ts'
import { until, WAIT_MS } from './until.ts'

const CHECKOUT = fileURLToPath(new URL('../../../..', import.meta.url)).replace(/\/$/, '')
const END_MS_MAX = 60_000
const STUCK_MS = 5000

/** Node's pipes are sockets, so bash may take itself for a remote shell and run the user's .bashrc. */
export const BASH_FLAGS = ['--norc', '-ec'] as const

/** Names of the machine: itself, and others that its daemons may be called by. */
export const MACHINE_HOSTS = ['server1', 'server2'] as const

/**
 * A script for a new, private mount namespace. It detaches the FUSE mounts of parallel tests, whose
 * clients would otherwise not exit at their unmount. It does not stat a mount, which may hang, and it
 * ignores a mount point that its test has deleted meanwhile. /proc escapes a space as `\040`.
 */
export const DROP_INHERITED_MOUNTS = String.raw`
awk '$3 ~ /^fuse([.]|$)/ {print $2}' /proc/self/mounts | sed 's/\\/\\0/g' | tac | while read -r path; do
  umount --lazy --no-canonicalize --internal-only --no-mtab "$(printf %b "$path")" 2>/dev/null || true
done`

/** Builds the machine's root directory at `root` and stays in it. */
function setup(root: string, system: string): string {
  const node = `touch ${root}/usr/sbin/node; mount --bind ${process.execPath} ${root}/usr/sbin/node`
  return `
mount --make-rprivate /
${DROP_INHERITED_MOUNTS}
mount -t tmpfs -o mode=755 tmpfs ${root}
# One table for all mounts: a process for each takes many seconds on a loaded host.
links=() folders=(${root}/data ${root}/.sys)
{
  for entry in /*; do
    if [ -L "$entry" ]; then links+=("$entry"); continue; fi
    [ -d "$entry" ] && [ "$entry" != /data ] || continue
    folders+=("${root}$entry")
    from=$entry
    [ "$entry" != /usr ] || from=${system}/usr
    echo "$from ${root}$entry none rbind"
  done
  for folder in /usr/sbin /usr/local/sbin /var/lib /var/log /etc /mnt; do
    copy=${root}/.copies$folder
    folders+=($copy/upper $copy/work)
    echo "machine ${root}$folder overlay lowerdir=${system}$folder,upperdir=$copy/upper,workdir=$copy/work"
  done
  echo "tmpfs ${root}/data tmpfs mode=755"
  echo "machine ${root}/run tmpfs mode=755"
} > ${root}/.fstab
mkdir -p "\${folders[@]}"
[ -z "$links" ] || cp -a "\${links[@]}" ${root}/
mount --all --fstab ${root}/.fstab
mount -t proc proc ${root}/proc
${system === '' ? '' : node}
# Brings the loopback interface up (IFF_UP | IFF_LOOPBACK) on a host that lacks iproute2 too.
mount -t sysfs sysfs ${root}/.sys
echo 0x9 > ${root}/.sys/class/net/lo/flags
rm -rf ${root}/var/lib/glusterd
{
  echo "127.0.0.1 localhost"
  echo "127.0.1.1 $(hostname) ${MACHINE_HOSTS.join(' ')}"
} > ${root}/etc/hosts
# Its first process takes in the orphans, as an init does. It exits when the test's process has died.
exec chroot ${root} bash --norc -c 'echo ready; until cat; do :; done'
`
}

export class Machine implements AsyncDisposable {
  readonly #child: ChildProcess
  readonly #root: string
  /** Pid, as this machine knows it, of the first process of the other. */
  readonly #first: number

  private constructor(child: ChildProcess, root: string, first: number) {
    this.#child = child
    this.#root = root
    this.#first = first
  }

  /** `system`: the root of another Debian, whose programs the machine has instead of this host's. */
  static async start(system = ''): Promise<Machine> {
    const root = mkdtempSync(join(tmpdir(), 'ashlar-machine-'))
    const child = spawn(
      'unshare',
      [
        '--mount',
        '--net',
        '--pid',
        '--fork',
        '--kill-child',
        'bash',
        ...BASH_FLAGS,
        setup(root, system),
      ],
      { stdio: ['pipe', 'pipe', 'pipe'] },
    )
    let out = ''
    let err = ''
    child.stdout?.on('data', (chunk: Buffer) => (out += String(chunk)))
    child.stderr?.on('data', (chunk: Buffer) => (err += String(chunk)))
    try {
      const first = await until('the machine starts', WAIT_MS, () => {
        if (child.exitCode !== null) throw new Error(`no machine: ${err}`)
        if (!out.includes('ready')) return undefined
        return Number(readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, 'utf8'))
      })
      return new Machine(child, root, first)
    } catch (error) {
      child.kill('SIGKILL')
      rmSync(root, { recursive: true, force: true })
      throw error
    }
  }

  /** Pid of the machine's first process, which has its namespaces. */
  get pid(): number {
    return this.#first
  }

  /** Where the outside finds a path of the machine. */
  path(inside: string): string {
    return `/proc/${this.#first}/root${inside}`
  }

  /** Runs a program in the machine to its end. */
  run(program: string, words: readonly string[], options?: RunOptions): Promise<Outcome> {
    return run('nsenter', this.#entering(program, words), options)
  }

  /** As `run`; rejects when it fails. */
  succeed(program: string, words: readonly string[], options?: RunOptions): Promise<string> {
    return succeed('nsenter', this.#entering(program, words), options)
  }

  /** Starts a program in the machine, with pipes for its standard streams. */
  spawn(program: string, words: readonly string[]): ChildProcessWithoutNullStreams {
    return spawn('nsenter', this.#entering(program, words))
  }

  /** Runs a script of bash, from the checkout, which stops at the first failure. */
  script(text: string, options?: RunOptions): Promise<string> {
    return this.succeed('bash', [...BASH_FLAGS, `cd ${CHECKOUT}\n${text}`], options)
  }

  #entering(program: string, words: readonly string[]): string[] {
    const target = String(this.#first)
    return ['-t', target, '--mount', '--net', '--pid', '--root', '--wd', '--', program, ...words]
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const first = this.#first
    this.#child.kill('SIGKILL')
    const hasEnded = (): boolean => !isAlive(first)
    await until('the machine ends', STUCK_MS, hasEnded).catch(() => abortMountsOf(first))
    await until('the machine ends', END_MS_MAX, hasEnded)
    rmSync(this.#root, { recursive: true, force: true })
  }
}

/** Why machines cannot be used here; undefined if they can. */
export function machineObstacle(): string | undefined {
  if (process.getuid?.() !== 0) return 'a machine inside this one needs root'
  if (!readFileSync('/proc/filesystems', 'utf8').includes('overlay'))
    return 'a machine inside this one needs overlayfs'
  return undefined
}
