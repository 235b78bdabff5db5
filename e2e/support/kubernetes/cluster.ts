// KubernetesCluster: runs node.sh, and commands in its namespaces.
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { BASH_FLAGS, BIN, DROP_INHERITED_MOUNTS, programObstacle, succeed } from '@ashlar/testkit'

const NAMESPACES = ['--pid', '--mount', '--net', '--uts']
const PROGRAMS = 'kubelet kube-apiserver kubectl helm etcd containerd runc buildah busybox'

export function clusterObstacle(): string | undefined {
  if (process.geteuid?.() !== 0) return 'they need root'
  if (!existsSync('/sys/fs/cgroup/memory')) return 'the node needs cgroup v1'
  return programObstacle(...PROGRAMS.split(' '))
}

export class KubernetesCluster {
  readonly home = mkdtempSync(join(tmpdir(), 'ashlar-kube-'))
  readonly #env = {
    PATH: `${BIN}:${process.env['PATH']}`,
    HOME: this.home,
    KUBECONFIG: join(this.home, 'config'),
    BUILDAH_ISOLATION: 'chroot',
  }
  readonly #child = spawn(
    'unshare',
    [
      ...NAMESPACES,
      '--fork',
      '--kill-child',
      '--mount-proc',
      'bash',
      ...BASH_FLAGS,
      `${DROP_INHERITED_MOUNTS}\nexec bash "$0" "$1"`,
      join(import.meta.dirname, 'node.sh'),
      this.home,
    ],
    { env: this.#env, stdio: ['pipe', 'pipe', 'inherit'], detached: true },
  )
  readonly #exited = once(this.#child, 'exit')

  /** Also builds localhost/base:1, from this machine's busybox, flock and C libraries. */
  async ready(): Promise<void> {
    await Promise.race([once(this.#child.stdout, 'data'), this.#exited])
    if (this.#child.exitCode !== null) throw new Error('the cluster has not started')
    await this.sh(`mkdir -p base/{bin,usr/bin,tmp}; chmod 1777 base/tmp; cp $(command -v busybox flock) base/bin; ln -s /bin/busybox base/usr/bin/env
      cp --parents $(ldconfig -p | grep -oE '/.*/(ld-linux.*|lib(c|m|dl|rt|pthread|gcc_s|stdc..|atomic)).so.[0-9]+$') $(ldd /bin/sh | grep -o '/[^ ]*') base`)
    await this.image('base:1', 'base', [
      'FROM scratch',
      'COPY . /',
      'RUN ["/bin/busybox", "--install", "-s", "/bin"]',
      'CMD ["sleep", "86400"]',
    ])
  }

  /** Runs a script of bash on the node, in `home`. */
  async sh(script: string, input = ''): Promise<string> {
    const { pid } = this.#child
    const first = readFileSync(`/proc/${pid}/task/${pid}/children`, 'utf8').trim()
    const words = [
      '-t',
      first,
      ...NAMESPACES,
      'bash',
      ...BASH_FLAGS,
      `set -o pipefail; cd; ${script}`,
    ]
    return (await succeed('nsenter', words, { env: this.#env, input, timeoutMs: 400_000 })).trim()
  }

  async image(name: string, context: string, lines: readonly string[]): Promise<void> {
    await this.sh(
      `cat > Containerfile; buildah build --pull-never -f $HOME/Containerfile -t localhost/${name} ${context}`,
      lines.join('\n'),
    )
    await this.load(name)
  }

  async load(name: string): Promise<void> {
    await this.sh(`buildah push localhost/${name} docker-archive:image.tar:localhost/${name}
      ctr -n k8s.io images import image.tar; rm "$HOME/image.tar"`)
  }

  async create(kind: string, name: string, body: object): Promise<void> {
    await this.sh(
      'kubectl create -f -',
      JSON.stringify({ apiVersion: 'v1', kind, metadata: { name }, ...body }),
    )
  }

  exec(pod: string, script: string): Promise<string> {
    return this.sh(`kubectl exec ${pod} -- sh -ec "$(cat)"`, script)
  }

  async stop(): Promise<void> {
    this.#child.stdin.end()
    await this.#exited
    if (process.env['ASHLAR_KEEP'] === undefined) rmSync(this.home, { recursive: true })
  }
}
