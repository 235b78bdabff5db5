/** Debian roots for the tests of the system packages, and such a root booted under its own systemd. */

import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { type RunOptions, succeed } from './processes.ts'
import { until } from './until.ts'

const PACKAGES =
  'procps,logrotate,systemd,systemd-sysv,man-db,ifupdown,iproute2,etcd-server,libatomic1'
const BOOTSTRAP_MS_MAX = 900_000
const BOOT_MS_MAX = 120_000
/** The hierarchies that systemd uses, with cgroup v1 or v2. */
const CGROUPS = ['/sys/fs/cgroup/systemd', '/sys/fs/cgroup/unified', '/sys/fs/cgroup']

/** Copies the root that ASHLAR_DEBIAN_ROOT names, or else creates one from a Debian mirror. */
export async function createDebianRoot(root: string): Promise<void> {
  const prepared = process.env['ASHLAR_DEBIAN_ROOT']
  if (prepared === undefined) await bootstrapDebian(root, 'bookworm', PACKAGES)
  else await succeed('cp', ['-a', prepared, root], { timeoutMs: BOOTSTRAP_MS_MAX })
}

/** Runs a checkout's `npm run package` with `words` and ASHLAR_PACKAGE_FLAGS. Returns the packages' paths. */
export async function buildPackages(checkout: string, words: readonly string[]): Promise<string[]> {
  const given = process.env['ASHLAR_PACKAGE_FLAGS']?.split(' ') ?? []
  const all = [join(checkout, 'packaging/main.mjs'), ...given, ...words]
  const output = await succeed(process.execPath, all, { timeoutMs: BOOTSTRAP_MS_MAX })
  return output.trim().split('\n')
}

/** `packages` are separated by commas. */
export async function bootstrapDebian(
  root: string,
  suite: string,
  packages: string,
): Promise<void> {
  const bootstrap = ['debootstrap', '--variant=minbase', `--include=${packages}`, suite, root]
  await succeed('unshare', ['-pfm', '--mount-proc', ...bootstrap], { timeoutMs: BOOTSTRAP_MS_MAX })
}

export class Container implements AsyncDisposable {
  readonly root: string
  readonly #name: string
  readonly #network: string
  readonly #cgroups: readonly string[]
  #nspawn: ChildProcess | undefined
  #init = 0

  /** `network` is the path of the network namespace that it runs in. */
  constructor(name: string, root: string, network: string) {
    this.root = root
    this.#name = name
    this.#network = network
    this.#cgroups = CGROUPS.filter(path => existsSync(join(path, 'cgroup.procs'))).map(path =>
      join(path, `ashlar-test-${process.pid}-${name}`),
    )
  }

  /** Resolves when systemd has finished starting. */
  async boot(): Promise<void> {
    for (const path of this.#cgroups) mkdirSync(path, { recursive: true })
    const enter = this.#cgroups.map(path => `echo $$ > ${path}/cgroup.procs`).join('\n')
    const flags = `--quiet --boot --register=no --keep-unit --link-journal=no --resolv-conf=off --console=passive --capability=CAP_NET_ADMIN`
    // The private /run takes nspawn's own files.
    const script = `${enter}\nmount -t tmpfs tmpfs /run
      exec systemd-nspawn ${flags} -M ${this.#name} -D ${this.root} --network-namespace-path=${this.#network}`
    const nspawn = spawn('unshare', ['--mount', 'bash', '-ec', script], {
      stdio: ['ignore', 'ignore', 'inherit'],
    })
    this.#nspawn = nspawn
    await until(`${this.#name} boots`, BOOT_MS_MAX, async () => {
      this.#init = Number(readFileSync(`/proc/${nspawn.pid}/task/${nspawn.pid}/children`, 'utf8'))
      if (readFileSync(`/proc/${this.#init}/comm`, 'utf8') !== 'systemd\n') return false
      return /running|degraded/.test(await this.sh('systemctl is-system-running || true'))
    })
  }

  /** An orderly shutdown. */
  async shutDown(): Promise<void> {
    const exited = once(this.#nspawn as ChildProcess, 'exit')
    // nspawn asks systemd to halt.
    this.#nspawn?.kill('SIGTERM')
    await exited
    this.#nspawn = undefined
  }

  sh(script: string, options?: RunOptions): Promise<string> {
    const environment = ['env', '-i', 'PATH=/usr/sbin:/usr/bin']
    return succeed(
      'nsenter',
      [
        '-t',
        String(this.#init),
        '-m',
        '-n',
        '-p',
        '-u',
        '-i',
        '--root',
        '--wd',
        ...environment,
        'bash',
        '-ec',
        script,
      ],
      options,
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    if (this.#nspawn?.exitCode === null) {
      const exited = once(this.#nspawn, 'exit')
      if (this.#init > 0) process.kill(this.#init, 'SIGKILL')
      else this.#nspawn.kill('SIGKILL')
      await exited
    }
    for (const path of this.#cgroups.filter(each => existsSync(each))) {
      await until(`${path} is empty`, BOOT_MS_MAX, () =>
        succeed('find', [path, '-depth', '-type', 'd', '-delete']).then(() => true),
      )
    }
  }
}
