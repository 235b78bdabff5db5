/** ShareMonitor: whether this server's shares are online, for status, health and events. */

import { type HealthProblem, quoted, type ShareProtocol } from '@ashlar/contract'
import type { Pool } from '../../pool/pool.ts'
import { type Occurrence, occurrence } from '../events/catalog.ts'
import { causedBy, onServer } from '../inventory/problems.ts'
import { type MountFault, probeMount } from './probe.ts'
import { eventValues, shareKey } from './records.ts'
import type { ShareService, WantedShare } from './service.ts'

/** A share is reported after this many polls in a row, so that its start raises no alarm. */
const OFFLINE_POLLS = 3

interface Outage {
  readonly reason: string
  readonly remedy: string
  /** All shares of the gateway are offline for this reason. */
  readonly ofGateway?: true
}

export class ShareMonitor {
  readonly #pool: Pool
  readonly #service: ShareService
  readonly #record: (occurrences: readonly Occurrence[]) => void
  /** By share key. */
  #offline = new Map<string, Outage & { instance: WantedShare; polls: number }>()

  constructor(
    pool: Pool,
    service: ShareService,
    record: (occurrences: readonly Occurrence[]) => void,
  ) {
    this.#pool = pool
    this.#service = service
    this.#record = record
  }

  /** Undefined while the share is online. Replaces a mount whose directory has left its path. */
  async outage(instance: WantedShare): Promise<Outage | undefined> {
    const { id, share, volume, path, spec } = instance
    const file = this.#service.files[share.protocol]
    const { gateway } = file
    const host =
      volume.bricks.find(({ peer }) => peer === share.serverId)?.hostname ??
      this.#pool.publicNameOf(share.serverId)
    if (!this.#service.isUp(instance)) {
      const cause = this.#service.mountFailures.get(id) ?? 'it is being started'
      return {
        reason: `Its mount is down: ${cause}.`,
        remedy: onServer(host, `tail ${quoted(spec.logFile)}`),
      }
    }
    const mountFault = await probeMount(instance)
    if (mountFault?.kind === 'displaced') this.#service.remount(instance)
    if (mountFault !== undefined) return outageOf(host, instance, mountFault)
    const fault = file.obstacle(share) ?? file.failure
    if (fault !== undefined)
      return { reason: `${fault}.`, remedy: `gluster volume share ${quoted(volume.name)} status` }
    const pid = gateway.pid()
    if (pid !== undefined && (await gateway.holds?.(pid, path)) !== false) return undefined
    const [state, action] =
      pid === undefined
        ? ['is not running', 'enable --now']
        : ['has not loaded the export', 'restart']
    const command = `systemctl ${action} ${gateway.unit()}`
    return {
      reason: `${gateway.title} ${state}. Run '${command}' on the share's server.`,
      remedy: onServer(host, command),
      ...(pid === undefined && { ofGateway: true }),
    }
  }

  async poll(): Promise<void> {
    const offline = new Map<string, Outage & { instance: WantedShare; polls: number }>()
    const instances = this.#service.wanted()
    const outages = await Promise.all(instances.map(each => this.outage(each)))
    for (const [at, instance] of instances.entries()) {
      const { share, volume } = instance
      const polls = (this.#offline.get(shareKey(share))?.polls ?? 0) + 1
      const outage = outages[at]
      const values = eventValues(share, volume.name)
      if (outage === undefined) {
        if (polls > OFFLINE_POLLS) this.#record([occurrence('SHARE_UP', volume.name, values)])
        continue
      }
      offline.set(shareKey(share), { ...outage, instance, polls })
      if (polls === OFFLINE_POLLS)
        this.#record([occurrence('SHARE_DOWN', volume.name, { ...values, reason: outage.reason })])
    }
    this.#offline = offline
  }

  /** A gateway that is not running is one cause: the problem of its first share. */
  problems(): HealthProblem[] {
    const causes = new Map<ShareProtocol, HealthProblem>()
    return [...this.#offline.values()]
      .filter(({ polls }) => polls >= OFFLINE_POLLS)
      .map(({ instance: { share, volume }, reason, remedy, ofGateway }) => {
        const problem: HealthProblem = {
          code: 'SHARE_DOWN',
          severity: 'critical',
          reason: `The ${share.protocol.toUpperCase()} share ${share.name} of volume ${volume.name} is offline. ${reason}`,
          remedy,
          volume: volume.name,
          serverId: share.serverId,
          subject: `${share.protocol} ${share.name}`,
        }
        const cause = ofGateway && causes.get(share.protocol)
        if (ofGateway && cause === undefined) causes.set(share.protocol, problem)
        return causedBy(cause, problem)
      })
  }
}

function outageOf(
  host: string,
  { share, volume, spec }: WantedShare,
  { kind, cause }: MountFault,
): Outage {
  if (kind === 'process') {
    const remedy = onServer(host, `kill -9 $(cat ${quoted(spec.pidFile)})`)
    return { reason: `Its mount does not reply: ${cause}.`, remedy }
  }
  if (kind === 'bricks') {
    const remedy = `gluster volume status ${quoted(volume.name)}`
    return { reason: `Its directory cannot be read from the bricks: ${cause}.`, remedy }
  }
  const reason = `Its directory was ${cause}, so ${share.directory} is being mounted again.`
  return { reason, remedy: onServer(host, `tail ${quoted(spec.logFile)}`) }
}
