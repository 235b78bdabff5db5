/** The commands that the demo suggests. Each works as printed, in any other shell. */

import { join } from 'node:path'
import { quoted } from '@ashlar/contract'
import { isRoot } from '../executables.ts'
import type { Home } from './home.ts'
import type { MountSource } from './mount.ts'

export function nextSteps(home: Home, { host, port, volume }: MountSource, login: string): string {
  const mount = quoted(home.mount)
  const options = port === 24_007 ? '' : `-o server-port=${port} `
  const source = `${options}${host}:/${volume}`
  const unmount = isRoot() ? 'umount' : 'fusermount3 -u'
  const outage = `
Kill a brick, and bring it back:
  kill -9 PID                          # of a brick, from: gluster volume status ${volume}
  echo written > ${mount}/meanwhile
  gluster volume heal ${volume} info
  gluster volume start ${volume} force   # the brick is back, and is healed
`
  const client = home.type.topology.includes('stripe')
    ? 'this client'
    : "GlusterFS's own client or this one"
  return `
Mounted: ${home.mount}
${login}

Use it like any directory:
  cp -r ${quoted(join(home.bin, '../docs'))} ${mount}/
  df -h ${mount}

Manage it, in another shell:
  export PATH=${quoted(home.bin)}:"$PATH" ASHLAR_RUNDIR=${quoted(home.run)} ASHLAR_LOGDIR=${quoted(home.log)}
  gluster volume info ${volume}
  gluster volume set ${volume} performance.cache-size 256MB
${home.type.heals ? outage : ''}
Mount it a second time, and unmount that:
  mkdir -p ~/${volume}
  mount.glusterfs ${source} ~/${volume}
  ${unmount} ~/${volume}

Mount it on another machine, with ${client}, as root:
  gluster volume allow ${volume} ADDRESS   # here, with the address of that machine
  mount -t glusterfs ${source} /mnt

Ctrl-C ends it. The data stays in ${home.path}.`
}
