/**
 * The part of GlusterFS's CLI program that the management port serves, for `--remote-host`:
 * `volume info` and `volume list`. The replies never include a volume's username or password,
 * or the options that the API hides from a read-only token.
 */

import { Dict, Errno } from '@ashlar/core'
import type { IncomingCall } from '@ashlar/transport'
import { AcceptStatus, cliProgram, GetVolume } from '@ashlar/wire'
import { isSecretName, MASK } from '../../features/shared/secrets.ts'
import {
  brickName,
  isArbiter,
  leafCount,
  stripeWidth,
  type Volume,
  VOLUME_KIND_CODE,
} from '../../model/volume/volume.ts'
import type { LocalState } from '../../store/local-state.ts'

const { GET_VOLUME, LIST_VOLUME } = cliProgram.procedures
const STATUS_CODES = { created: 0, started: 1, stopped: 2 } as const
const TRANSPORT_CODES = { tcp: 0, rdma: 1, 'tcp,rdma': 2 } as const
/** GlusterFS's EG_NOVOL. */
const NO_SUCH_VOLUME = 30_806

export function handleVolumeQuery(state: LocalState, call: IncomingCall): void {
  const volumes = state.volumes()
  const reply = (dict: Dict, errno = 0, errstr = ''): void =>
    call.reply({ ret: errno === 0 ? 0 : -1, errno, errstr, dict })
  if (call.row === LIST_VOLUME) {
    const dict = new Dict().setInt('count', volumes.length)
    for (const [n, { name }] of volumes.entries()) dict.setString(`volume${n}`, name)
    return reply(dict)
  }
  if (call.row !== GET_VOLUME) return call.refuse(AcceptStatus.PROC_UNAVAIL)
  const request = (call.args as { dict: Dict | undefined }).dict
  const flags = request?.getNumber('flags')
  const name = request?.getString('volname')
  const at = volumes.findIndex(volume => volume.name === name)
  const none = new Dict().setInt('count', 0)
  if (flags !== GetVolume.NAMED && flags !== GetVolume.NEXT) {
    return reply(none, Errno.EINVAL, 'The request has no valid flags')
  }
  if (at < 0 && (name !== undefined || flags === GetVolume.NAMED)) {
    return reply(none, NO_SUCH_VOLUME, 'Volume does not exist')
  }
  const volume = volumes[flags === GetVolume.NEXT ? at + 1 : at]
  reply(volume === undefined ? none : volumeDict(volume, state.definition.options))
}

function volumeDict(volume: Volume, poolOptions: ReadonlyMap<string, string>): Dict {
  const dict = new Dict().setInt('count', 1)
  // GlusterFS's CLI shows the options in the reverse of their order here.
  const options = [...[...volume.options].reverse(), ...poolOptions]
  const fields: [string, string | number][] = Object.entries({
    name: volume.name,
    type: VOLUME_KIND_CODE[volume.kind],
    status: STATUS_CODES[volume.status],
    brick_count: volume.bricks.length,
    dist_count: leafCount(volume),
    stripe_count: stripeWidth(volume),
    replica_count: volume.replicaCount,
    disperse_count: volume.disperseCount,
    redundancy_count: volume.redundancyCount,
    arbiter_count: volume.arbiterCount,
    thin_arbiter_count: volume.thinArbiterCount,
    snap_count: 0,
    transport: TRANSPORT_CODES[volume.transport],
    volume_id: volume.id,
    version: volume.version,
    opt_count: options.length,
  })
  for (const [n, brick] of volume.bricks.entries()) {
    fields.push([`brick${n + 1}`, brickName(brick)], [`brick${n + 1}.uuid`, brick.peer])
    if (isArbiter(volume, n)) fields.push([`brick${n + 1}.isArbiter`, 1])
  }
  for (const [key, value] of options.reverse())
    fields.push([`option.${key}`, isSecretName(key) ? MASK : value])
  for (const [key, value] of fields) {
    if (typeof value === 'string') dict.setString(`volume0.${key}`, value)
    else dict.setInt(`volume0.${key}`, value)
  }
  return dict
}
