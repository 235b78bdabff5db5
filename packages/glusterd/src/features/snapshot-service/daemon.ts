/**
 * SnapshotDaemon: serves `.snaps` for the started volumes that have `features.uss`, in one process. It
 * runs on every server, because a client uses the one on its volfile server.
 */

import { DAEMONS, ManagementError } from '@ashlar/contract'
import type { Dict } from '@ashlar/core'
import { type Definition, volumesOf } from '../../model/definition/definition.ts'
import { unsupportedReason } from '../../model/support/unsupported.ts'
import { snapdName } from '../../model/volgen/client.ts'
import { isOn } from '../../model/volgen/switches.ts'
import type { Volume } from '../../model/volume/volume.ts'
import type { Daemon } from '../../services/service.ts'
import { snapdVolfileId } from '../../store/snapshot-volfiles.ts'
import { callBrick } from '../../system/brick-call.ts'
import { callProcess } from '../../system/control-call.ts'
import { ownHost } from '../../system/settings.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { type AttachedInstance, AttachedService } from './attached-service.ts'

export class SnapshotDaemon extends AttachedService<AttachedInstance> implements Daemon {
  readonly title = 'snapshot daemon'
  readonly daemon: Daemon = this
  readonly kind = 'snapshot'

  constructor(context: CommandContext) {
    super(context, DAEMONS.snapshot.process)
  }

  /** Its volfile lists the active snapshots. `.snaps` is thus current when a command returns. */
  async configure({ spec }: AttachedInstance, changed: boolean): Promise<boolean> {
    if (!changed) return true
    return (await callBrick(this.context.pool.env, spec, { kind: 'refresh-access' })).ok
  }

  refusal({ name, options }: Volume): ManagementError | undefined {
    if (isOn(options, 'features.uss')) return undefined
    return new ManagementError('OPTION_REFUSED', `Volume ${name} does not have uss enabled`)
  }

  pidFor(volume: Volume): number | undefined {
    return this.context.launcher.running(this.#instanceOf(volume).spec)
  }

  portFor(volume: Volume): number | undefined {
    return this.context.portmap.port(snapdName(volume))
  }

  async inspect(volume: Volume, input: Dict): Promise<Dict> {
    const { socket, path: name } = this.#instanceOf(volume).spec
    const reply = await callProcess(this.context.pool.env, socket, 'STATUS', { name, input })
    if (reply?.ret === 0) return reply.output
    throw new ManagementError('OPTION_REFUSED', 'Unable to obtain volume status information.')
  }

  protected wantedBy(definition: Definition): AttachedInstance[] {
    return volumesOf(definition)
      .filter(volume => volume.status === 'started' && this.refusal(volume) === undefined)
      .filter(volume => unsupportedReason(volume) === undefined)
      .map(volume => this.#instanceOf(volume))
  }

  #instanceOf(volume: Volume): AttachedInstance {
    const path = snapdName(volume)
    const place = { volume: volume.name, host: ownHost(this.context.pool.settings), path }
    return this.instance(path, place, snapdVolfileId(volume))
  }
}
