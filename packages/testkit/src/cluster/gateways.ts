/** Debian's Samba and NFS-Ganesha on the servers of a TestPool, with smbclient and libnfs as their clients. */

import type { ChildProcessWithoutNullStreams } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { programObstacle, skipReason } from './requirements.ts'
import { poolSkipReason, type TestServer } from './test-pool.ts'
import { until } from './until.ts'

const START_MS_MAX = 60_000
const SMB_MS_MAX = 180_000
const NFS_CLIENT = fileURLToPath(new URL('../../fixtures/nfs-client.py', import.meta.url))
/** Both gateways resolve the machine's own name. */
const NAME_SELF = 'echo "127.0.1.1 $(hostname)" >> /etc/hosts'

export function gatewaySkipReason(): string | undefined {
  const programs = ['smbd', 'smbclient', 'ganesha.nfsd', 'rpcbind', 'nfs-ls', 'python3']
  return poolSkipReason() ?? skipReason('gateways', programObstacle(...programs))
}

/** Starts smbd for the users `daemon` and `bin`. `configuration` replaces the machine's smb.conf. */
export async function startSamba(server: TestServer, configuration?: string): Promise<void> {
  if (configuration !== undefined)
    writeFileSync(server.machine.path('/etc/samba/smb.conf'), configuration)
  await server.sh(`${NAME_SELF}; mount -t tmpfs -o mode=755 tmpfs /var/cache/samba; mkdir -p /run/samba
    for user in daemon bin; do printf 'secret\\nsecret\\n' | smbpasswd -s -a $user; done
    smbd -D < /dev/null &> /dev/null`)
  await until('smbd listens', START_MS_MAX, () => server.sh('ss -ltn | grep :445'))
}

export async function stopSamba(server: TestServer): Promise<void> {
  await server.sh('pid=$(cat /run/samba/smbd.pid); kill $pid; tail -s 0.1 --pid=$pid -f /dev/null')
}

/** Runs smbclient's commands on `client` against `//SERVER/SHARE`. Rejects if one of them fails. */
export async function smb(
  client: TestServer,
  share: string,
  commands: string,
  user = 'daemon',
): Promise<string> {
  const words = [share, '-U', `${user}%secret`, '--option=cache directory=/run', '-c', commands]
  const { status, out, err } = await client.machine.run('smbclient', words, {
    timeoutMs: SMB_MS_MAX,
  })
  if (status !== 0 || /NT_STATUS/.test(out + err)) throw new Error(out + err)
  return out
}

/** A ganesha.conf that exports the volume gv0 as /gv0: through libgfapi, or its mount at /mnt. */
export function ganeshaConfiguration(module: 'GLUSTER' | 'VFS'): string {
  const source =
    module === 'VFS'
      ? 'Path = /mnt; Attr_Expiration_Time = 0; FSAL { Name = VFS; fsid_type = Major64; }'
      : 'Path = /gv0; FSAL { Name = GLUSTER; Hostname = server1; Volume = gv0; }'
  return `NFS_CORE_PARAM { Mount_Path_Pseudo = true; }
${module === 'VFS' ? 'MDCACHE { Dir_Chunk = 0; }' : ''}
EXPORT { Export_Id = 1; Pseudo = /gv0; Access_Type = RW; Squash = None; SecType = sys; ${source} }
`
}

/** `configuration` replaces the machine's ganesha.conf. Without `grace`, it gets a block against the grace period. */
export async function startGanesha(
  server: TestServer,
  configuration?: string,
  { grace = false } = {},
): Promise<void> {
  const [file, log] = ['/etc/ganesha/ganesha.conf', '/var/log/glusterfs/ganesha.log']
  if (configuration !== undefined) writeFileSync(server.machine.path(file), configuration)
  if (!grace) {
    await server.sh(
      `grep -q ^NFSV4 ${file} || echo 'NFSV4 { Graceless = true; Only_Numeric_Owners = true; }' >> ${file}`,
    )
    // Ganesha allows the block only once.
    await until('glusterd withdraws its own block', START_MS_MAX, () =>
      server.sh(`! grep -q ashlar.conf ${file} || ! grep -q NFSV4 /etc/ganesha/ashlar.conf`),
    )
  }
  await server.sh(`${NAME_SELF}; mkdir -p /run/rpcbind /run/ganesha /var/lib/nfs/ganesha; : > ${log}
    pidof rpcbind || rpcbind
    ganesha.nfsd -f ${file} -L ${log} < /dev/null &> /dev/null`)
  await until('Ganesha serves', START_MS_MAX, () =>
    server.sh(`grep 'NFS SERVER INITIALIZED' ${log} || { tail ${log} >&2; false; }`),
  )
}

export async function killGanesha(server: TestServer): Promise<void> {
  await server.sh(
    'pid=$(cat /run/ganesha/ganesha.pid); kill -9 $pid; tail -s 0.1 --pid=$pid -f /dev/null',
  )
}

/** A process on `machine`, which ends with that. Calls must not overlap. */
export class NfsClient {
  readonly #process: ChildProcessWithoutNullStreams
  readonly #replies: AsyncIterator<string>

  constructor({ machine }: TestServer) {
    this.#process = machine.spawn('python3', [NFS_CLIENT])
    this.#process.stderr.on('data', (chunk: Buffer) => process.stderr.write(chunk))
    this.#replies = createInterface(this.#process.stdout)[Symbol.asyncIterator]()
  }

  async mount(gateway: TestServer, { path = '/gv0', version = 3, uid = 0 } = {}): Promise<this> {
    await this.call('mount', gateway.address, path, version, uid)
    return this
  }

  /** A method of nfs-client.py, or a function of libnfs. A rejection's message begins with the errno. */
  async call<T = unknown>(name: string, ...args: (string | number)[]): Promise<T> {
    this.#process.stdin.write(`${JSON.stringify([name, ...args])}\n`)
    const line = await this.#replies.next()
    if (line.done === true) throw new Error('the NFS client has exited')
    const { result, error } = JSON.parse(line.value) as { result: T; error?: string }
    if (error !== undefined) throw new Error(error)
    return result
  }
}
