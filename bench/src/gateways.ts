/**
 * `npm run bench:gateways`: large and small files through Samba and NFS-Ganesha. Ashlar runs the shares of
 * `volume share`. GlusterFS runs the gateways' libgfapi modules, with the options that it recommends.
 */

import { cpSync } from 'node:fs'
import { createInterface } from 'node:readline'
import { parseArgs } from 'node:util'
import {
  ganeshaConfiguration,
  NfsClient,
  type Software,
  startGanesha,
  startSamba,
  TestPool,
  type TestServer,
} from '@ashlar/testkit'
import { countOf, namesOf } from './arguments.ts'

const SMALL_BYTES = 4096
/** The small files between two checks of the time. */
const BATCH_FILES = 50
const TARGETS = ['glusterfs', 'ashlar']
const GLUSTERFS_SHARE = `[gv0]
path = /
read only = no
vfs objects = acl_xattr streams_xattr glusterfs
glusterfs:volume = gv0
`

const { values } = parseArgs({
  options: {
    targets: { type: 'string', default: TARGETS.join() },
    protocols: { type: 'string', default: 'nfs,smb' },
    volume: { type: 'string', default: 'replica 3' },
    /** Further words for Ashlar's SMB share, such as `name-search on`. */
    smb: { type: 'string', default: '' },
    mebibytes: { type: 'string', default: '256' },
    files: { type: 'string', default: '1000' },
    /** A row of small files ends early after this time, which bounds the whole run. */
    seconds: { type: 'string', default: '40' },
  },
})
const [mebibytes, files] = [countOf(values, 'mebibytes'), countOf(values, 'files')]
const rowMs = countOf(values, 'seconds') * 1000

type Verb = 'put' | 'get'

interface Transfers {
  large(verb: Verb, name: string): Promise<unknown>
  small(verb: Verb, names: readonly string[]): Promise<unknown>
}

async function overNfs(server: TestServer): Promise<Transfers> {
  const ashlar = server.software === 'ashlar'
  await server.gluster(
    ashlar
      ? `volume share gv0 nfs on hosts ${server.address}`
      : 'volume set gv0 features.cache-invalidation on',
  )
  await startGanesha(server, ashlar ? undefined : ganeshaConfiguration('GLUSTER'))
  const nfs = await new NfsClient(server).mount(server, { uid: 1 })
  return {
    large: (verb, name) =>
      nfs.call('stream', verb === 'put' ? 'pwrite' : 'pread', `/${name}`, mebibytes),
    async small(verb, names) {
      const text = verb === 'put' ? ['x'.repeat(SMALL_BYTES)] : []
      for (const name of names) await nfs.call(verb, `/${name}`, ...text)
    },
  }
}

/** One session serves all rows, because libgfapi takes seconds to end each. */
function smbSession({ machine }: TestServer): (commands: string) => Promise<void> {
  const client = machine.spawn('sh', [
    '-c',
    'stdbuf -i0 -oL smbclient //server1/gv0 -U daemon%secret 2>&1',
  ])
  const lines = createInterface(client.stdout)[Symbol.asyncIterator]()
  return async commands => {
    client.stdin.write(`${commands}\npwd\n`)
    for (;;) {
      const line = await lines.next()
      if (line.done === true) throw new Error('smbclient has exited')
      if (line.value.includes('NT_STATUS')) throw new Error(line.value)
      if (line.value.includes('Current directory is')) return
    }
  }
}

async function overSmb(server: TestServer): Promise<Transfers> {
  const ashlar = server.software === 'ashlar'
  await server.gluster(
    ashlar
      ? `volume share gv0 smb on users daemon ${values.smb}`.trim()
      : 'volume set gv0 group samba',
  )
  await startSamba(server, ashlar ? undefined : GLUSTERFS_SHARE)
  const run = smbSession(server)
  const transfer = (verb: Verb, source: string, names: readonly string[]): Promise<void> =>
    run(
      names
        .map(name => (verb === 'put' ? `put ${source} ${name}` : `get ${name} /dev/null`))
        .join('\n'),
    )
  await run('ls')
  return {
    large: (verb, name) => transfer(verb, '/run/large', [name]),
    small: (verb, names) => transfer(verb, '/run/small', names),
  }
}

/** Yields each row with its rate. The gateway has not cached the large file that it reads. */
async function* measure(protocol: string, transfers: Transfers): AsyncGenerator<[string, number]> {
  let names = Array.from({ length: files }, (_, n) => `${protocol}/file${n}`)
  for (const [verb, title] of [
    ['put', 'write'],
    ['get', 'read'],
  ] as const) {
    let start = performance.now()
    const rate = (count: number): number => (count * 1000) / (performance.now() - start)
    await transfers.large(verb, verb === 'put' ? `${protocol}/large` : 'source')
    yield [`large ${title}, MiB/s`, rate(mebibytes)]
    start = performance.now()
    let done = 0
    for (; done < names.length && performance.now() - start < rowMs; done += BATCH_FILES)
      await transfers.small(verb, names.slice(done, done + BATCH_FILES))
    if (done < names.length)
      process.stderr.write(`${protocol}: the ${title} ended after ${done} files\n`)
    names = names.slice(0, done)
    yield [`small ${title}s, files/s`, rate(names.length)]
  }
}

const rows = new Map<string, Record<string, number>>()
for (const target of namesOf(values, 'targets', TARGETS)) {
  await using pool = await TestPool.create()
  const server = pool.server(1)
  server.software = target as Software
  if (target === 'glusterfs')
    cpSync('/var/lib/glusterd/groups', `${server.disk}/state/groups`, { recursive: true })
  await server.boot()
  await server.gluster(`volume create gv0 ${values.volume} server1:/data/{1,2,3} force`)
  await server.gluster('volume start gv0')
  await server.mount('gv0')
  await server.sh(`head -c ${mebibytes}M /dev/urandom > /run/large; head -c ${SMALL_BYTES} /run/large > /run/small
    umask 0; mkdir /mnt/{nfs,smb}; touch /mnt/{nfs,smb}/large
    dd if=/run/large of=/mnt/source bs=1M conv=fsync; umount /mnt`)
  for (const protocol of namesOf(values, 'protocols', ['nfs', 'smb'])) {
    const transfers = await (protocol === 'nfs' ? overNfs : overSmb)(server)
    for await (const [title, rate] of measure(protocol, transfers)) {
      const row = `${protocol.toUpperCase()}: ${title}`
      rows.set(row, { ...rows.get(row), [target]: rate })
    }
  }
}
process.stdout.write('| | GlusterFS | Ashlar | Ratio |\n| --- | ---: | ---: | ---: |\n')
for (const [row, { glusterfs, ashlar }] of rows) {
  const ratio = glusterfs && ashlar ? `${(ashlar / glusterfs).toFixed(2)}×` : ''
  process.stdout.write(
    `| ${row} | ${glusterfs?.toFixed(0) ?? ''} | ${ashlar?.toFixed(0) ?? ''} | ${ratio} |\n`,
  )
}
