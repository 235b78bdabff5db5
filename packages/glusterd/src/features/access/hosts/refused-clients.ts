/** RefusedClients: the hosts that this server's bricks have refused recently, for health. */

import { addressMatches, isHostName, patternsFor } from '@ashlar/brick'
import type { HealthProblem } from '@ashlar/contract'
import { type Clock, parseBoolean, type RefusedClient } from '@ashlar/core'
import { clientsOf } from '../../../model/definition/client-access.ts'
import {
  admitsByCredentials,
  allowedHosts,
  BIND_INSECURE,
  requiresPrivilegedPort,
} from '../../../model/volume/access.ts'
import type { Volume } from '../../../model/volume/volume.ts'
import type { LocalState } from '../../../store/local-state.ts'

/** How long a host is listed after its latest attempt. */
export const REFUSAL_LISTED_MS = 10 * 60_000
/** For each volume. Further hosts are not listed, so that a scan cannot cause a flood of alerts. */
export const REFUSALS_MAX = 16

interface Refusal extends RefusedClient {
  readonly until: number
  /** The volume's `auth.allow` and the number of its clients with credentials, at that time. */
  readonly allowed: string
  readonly clients: number
}

type State = Pick<LocalState, 'volumes' | 'clientAccess'>

export class RefusedClients {
  readonly #clock: Clock
  readonly #state: State
  /** By volume id. */
  #refusals = new Map<string, Refusal[]>()

  constructor(clock: Clock, state: State) {
    this.#clock = clock
    this.#state = state
  }

  add(volume: Volume, { host, lacks }: RefusedClient): void {
    // Unless its volfile asks for a privileged port, root's client takes one only after a refusal.
    const triesAnyPort = parseBoolean(volume.options.get(BIND_INSECURE) ?? 'on') === true
    if (lacks === 'privileged port' && triesAnyPort) return
    const others = this.#current(volume).filter(each => each.host !== host || each.lacks !== lacks)
    if (others.length >= REFUSALS_MAX) return
    const until = this.#clock.monotonic() + REFUSAL_LISTED_MS
    const rules = { allowed: allowedHosts(volume.options), clients: this.#clientCount(volume) }
    this.#refusals.set(volume.id, [...others, { host, lacks, until, ...rules }])
  }

  problems(): HealthProblem[] {
    const volumes = this.#state.volumes()
    this.#refusals = new Map(volumes.map(volume => [volume.id, this.#current(volume)]))
    return volumes.flatMap(volume =>
      (this.#refusals.get(volume.id) ?? []).map(refusal => problemOf(volume, refusal)),
    )
  }

  #current(volume: Volume): Refusal[] {
    const now = this.#clock.monotonic()
    const refusals = this.#refusals.get(volume.id) ?? []
    return refusals.filter(each => each.until > now && !this.#isAnswered(volume, each))
  }

  /** True if the rules may admit the client now. If they do not, its next attempt lists it again. */
  #isAnswered(volume: Volume, { host, lacks, allowed, clients }: Refusal): boolean {
    const { options } = volume
    if (lacks === 'privileged port')
      return !requiresPrivilegedPort(options) || this.#clientCount(volume) > clients
    const earlier = patternsFor(allowed, '', 'overlapping')
    return patternsFor(allowedHosts(options), '', 'overlapping')
      .filter(pattern => !earlier.includes(pattern))
      .some(pattern => isHostName(pattern) || addressMatches(pattern, host))
  }

  #clientCount(volume: Volume): number {
    return clientsOf(this.#state.clientAccess, volume).length
  }
}

/** The text names no server and no time, so that health merges the reports of all servers. */
function problemOf({ name, options }: Volume, { host, lacks }: RefusedClient): HealthProblem {
  const common = {
    code: 'CLIENT_REFUSED',
    severity: 'warning',
    volume: name,
    subject: `${host} ${lacks}`,
  } as const
  if (lacks === 'privileged port') {
    const create = `gluster client create NAME ${name}`
    return {
      ...common,
      reason: `Volume ${name} has recently refused a program without root on ${host}. Such a program needs credentials.`,
      remedy: admitsByCredentials(options)
        ? create
        : `gluster volume set ${name} auth.credentials on && ${create}`,
    }
  }
  return {
    ...common,
    reason: `Volume ${name} has recently refused ${host}, which is not in auth.allow. Admit the host only if you know it: its root can then use every file.`,
    remedy: `gluster volume allow ${name} ${host}`,
    action: {
      label: `Admit ${host}`,
      method: 'POST',
      path: `/v1/volumes/${encodeURIComponent(name)}/allow`,
      body: { hosts: [host] },
    },
  }
}
