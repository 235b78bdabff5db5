// What the quick start tells to do next. Each command works as it stands there, in any other shell.
import { join } from 'node:path'

/** The text, for this folder and this user. */
export function nextSteps(home, { host, port, volume }) {
  const mount = word(home.mount)
  const options = port === 24_007 ? '' : `-o server-port=${port} `
  const source = `${options}${host}:/${volume}`
  const unmount = process.getuid() === 0 ? 'umount' : 'fusermount3 -u'
  const outage = `
Kill a brick, and bring it back:
  kill -9 PID                          # of a brick, from: gluster volume status ${volume}
  echo written > ${mount}/meanwhile
  gluster volume heal ${volume} info
  gluster volume start ${volume} force   # the brick is back, and is healed
`
  const client = home.type.shape.includes('stripe')
    ? 'this client'
    : "GlusterFS's own client or this one"
  return `
Mounted: ${home.mount}

Use it as any folder:
  cp -r ${word(join(home.bin, '../docs'))} ${mount}/
  df -h ${mount}

Look after it, in another shell:
  export PATH=${word(home.bin)}:"$PATH" ASHLAR_RUNDIR=${word(home.run)} ASHLAR_LOGDIR=${word(home.log)}
  gluster volume info ${volume}
  gluster volume set ${volume} performance.cache-size 256MB
${home.type.heals ? outage : ''}
Mount it a second time, and end that:
  mkdir -p ~/${volume}
  mount.glusterfs ${source} ~/${volume}
  ${unmount} ~/${volume}

Mount it on another machine, with ${client}, as root:
  mount -t glusterfs ${source} /mnt

Ctrl-C ends it. The data stays in ${home.path}.`
}

/** A path as one word of a shell. */
export function word(path) {
  return /^[\w./+:@=-]+$/.test(path) ? path : `'${path.replaceAll("'", `'\\''`)}'`
}
