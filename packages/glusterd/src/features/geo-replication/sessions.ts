/** Sessions: the commands on a primary. */

import {
  GEO_OPERATIONS,
  GEO_SESSIONS_MAX,
  geoAttachment,
  type GeoAttachRequest,
  type GeoCommand,
  type GeoConfigChange,
  type GeoSession,
  ManagementError,
} from '@ashlar/contract'
import { gfidText, parseBoolean } from '@ashlar/core'
import { withVolume } from '../../model/definition/definition.ts'
import { GEO_SESSIONS, secondaryOf, type Session } from '../../model/definition/geo-replication.ts'
import { scheduleOf } from '../../model/definition/snapshot-schedule.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { type EventName, type Occurrence, occurrence } from '../events/catalog.ts'
import type { CommandContext } from '../shared/command-context.ts'
import { checkpointTime, noticesFor, settingOf, withSetting } from './config.ts'
import { withFailback } from './failback-plans.ts'
import type { Failbacks } from './failbacks.ts'
import { foreignSessions, withoutForeign } from './foreign.ts'
import { callSecondary, parseInvitation, parseSecondary } from './pairing.ts'
import { refused } from './secondaries.ts'
import { passedSerial, withoutShipment } from './shipper.ts'
import { hasUntracedBlocks, UNTRACED_BLOCKS } from './vetoes.ts'
import { collectReports, foreignView, sessionView } from './view.ts'

const NO_SHIPMENT = { sent: null, sending: null }

type Switch = 'start' | 'stop' | 'pause' | 'resume'

/** The state that each verb leads to, and why it is refused without force in the other states. */
const SWITCHES: Record<
  Switch,
  { to: Session['state']; refusals: Partial<Record<Session['state'], string>> }
> = {
  start: {
    to: 'started',
    refusals: { started: 'is already started', paused: "is paused. Use 'resume'" },
  },
  stop: { to: 'stopped', refusals: { created: 'is not running', stopped: 'is not running' } },
  pause: {
    to: 'paused',
    refusals: { created: 'is not running', stopped: 'is not running', paused: 'is already paused' },
  },
  resume: {
    to: 'started',
    refusals: { created: 'is not paused', stopped: 'is not paused', started: 'is not paused' },
  },
}

export class Sessions {
  readonly #context: CommandContext
  readonly #record: (occurrences: readonly Occurrence[]) => void
  readonly #failbacks: Failbacks

  constructor(
    context: CommandContext,
    record: (occurrences: readonly Occurrence[]) => void,
    failbacks: Failbacks,
  ) {
    this.#failbacks = failbacks
    this.#context = context
    this.#record = record
  }

  async list(name: string | undefined): Promise<GeoSession[]> {
    const context = this.#context
    const { state } = context.pool
    const volumes = name === undefined ? state.volumes() : [context.find(name)]
    const sessions = GEO_SESSIONS.read(state.definition)
    const reports = await collectReports(context, volumes)
    return volumes.flatMap(volume => [
      ...sessions
        .filter(({ volumeId }) => volumeId === volume.id)
        .map(session => sessionView(context, volume, session, reports)),
      ...foreignSessions(volume).map(session => foreignView(volume, session)),
    ])
  }

  /** For a session that exists, it replaces the token and the addresses. */
  accept(name: string, secondary: string, invitation: string): Promise<GeoSession> {
    const pairing = parseInvitation(invitation)
    if (parseSecondary(secondary).volume !== pairing.volume)
      throw refused(`The invitation is for the volume ${pairing.volume}, and not for ${secondary}.`)
    return this.#change(name, secondary, (earlier, volume, others) => {
      if (pairing.volumeId === volume.id) throw refused('A volume cannot be its own secondary.')
      const twin = others.find(
        each => each.volumeId === volume.id && each.pairing.volumeId === pairing.volumeId,
      )
      if (twin !== undefined && twin.state !== 'paired')
        throw refused(
          `Volume ${name} has a session to this secondary under the name ${twin.secondary}.`,
        )
      if (
        earlier !== undefined &&
        earlier.state !== 'paired' &&
        earlier.pairing.volumeId !== pairing.volumeId
      )
        throw refused(
          `The session to ${secondary} is for another volume of that name. Delete it first.`,
        )
      if (earlier !== undefined) return { ...earlier, pairing }
      if (others.length >= GEO_SESSIONS_MAX)
        throw new ManagementError(
          'LIMIT_EXCEEDED',
          `A pool has at most ${GEO_SESSIONS_MAX} sessions`,
        )
      const settings = { config: {}, checkpoint: null, distrust: false, shipment: NO_SHIPMENT }
      return {
        id: this.#newId(),
        volumeId: volume.id,
        secondary,
        user: 'root',
        pairing,
        state: 'paired',
        ...settings,
      }
    })
  }

  async command(name: string, secondary: string, command: GeoCommand): Promise<GeoSession> {
    const { action, force } = command
    const view =
      action === 'create' || action === 'failback'
        ? await this.#create(name, secondary, command)
        : action === 'delete'
          ? await this.#delete(name, secondary, command)
          : await this.#switch(name, secondary, action, force)
    const event = `GEOREP_${action.toUpperCase()}` as EventName
    this.#record([occurrence(event, name, { primary: name, secondary })])
    return view
  }

  async configure(name: string, secondary: string, change: GeoConfigChange): Promise<GeoSession> {
    const key = change.key.replaceAll('_', '-')
    const { value } = change
    const view = await this.#change(name, secondary, earlier => {
      const session = created(name, secondary, earlier)
      if (key !== 'checkpoint') return withSetting(session, key, value)
      if (value === null || value === '0') return { ...session, checkpoint: null }
      const time = value === 'now' ? this.#context.pool.env.clock.wall().sec : checkpointTime(value)
      return { ...session, checkpoint: { id: this.#newId(), time } }
    })
    const event = value === null ? 'GEOREP_CONFIG_RESET' : 'GEOREP_CONFIG_SET'
    this.#record([
      occurrence(event, name, { primary: name, secondary, option: key, value: value ?? '' }),
    ])
    const notices = noticesFor(key, value)
    if (
      key === 'snapshots' &&
      parseBoolean(value ?? '') === true &&
      !scheduleOf(this.#context.pool.state.definition, this.#context.find(name).id)
    )
      notices.push(
        `Only snapshots are sent now, and ${name} has no schedule: see 'gluster snapshot schedule'`,
      )
    return { ...view, warnings: [...notices, ...(view.warnings ?? [])] }
  }

  /** The secondary is called without this server's command lock, because it may be in this pool. */
  async #create(
    name: string,
    secondary: string,
    { action, force, user }: GeoCommand,
  ): Promise<GeoSession> {
    const { definition } = this.#context.pool.state
    const volume = this.#context.find(name)
    const failback = action === 'failback'
    const paired = (session: Session | undefined): Session => {
      if (session === undefined) {
        const { volume: other } = parseSecondary(secondary)
        throw refused(
          `${name} is not paired with ${secondary}. Run 'gluster volume geo-replication ${other} invite' there, and give its last line to 'gluster volume geo-replication ${name} ${secondary} accept'.`,
        )
      }
      if (session.state === 'paired' || force || (failback && session.state !== 'started'))
        return session
      throw refused(`Session between ${name} and ${secondary} is already created.`)
    }
    const session = paired(
      GEO_SESSIONS.read(definition).find(each => isBetween(each, volume, secondary)),
    )
    const own = secondaryOf(definition, volume)
    if (own?.state === 'receiving' && (failback || own.primary?.id === session.pairing.volumeId))
      throw refused(
        `Volume ${name} is a secondary. Run 'gluster volume geo-replication ${name} promote' first.`,
      )
    if (hasUntracedBlocks(volume.options)) throw refused(UNTRACED_BLOCKS)
    const request: GeoAttachRequest = {
      primary: { name, id: volume.id },
      force,
      failback,
      acceptsToken: true,
    }
    // A new id has no cursors, so the volumes are compared.
    const id = this.#newId()
    const plan = (earlier: Session | undefined): Session => {
      const { state, user: known } = paired(earlier)
      const next = failback ? 'started' : state === 'paired' ? 'created' : state
      return { ...paired(earlier), id, user: user ?? known, state: next, checkpoint: null }
    }
    if (!failback) return await this.#attach(session, request, plan)
    requireStarted(volume)
    const { capacity, splitBrains = 0 } = (await this.#failbacks.survey(volume)) ?? {}
    const view = await this.#failbacks.run(
      name,
      (latest, current, record) => withFailback(latest, current, { ...record, session: id }),
      () => this.#attach(session, { ...request, usedBytes: capacity?.usedBytes }, plan),
    )
    if (splitBrains > 0)
      view.warnings?.push(`Files of ${name} in split-brain, which cannot be copied: ${splitBrains}`)
    return view
  }

  async #attach(
    session: Session,
    request: GeoAttachRequest,
    plan: (earlier: Session | undefined) => Session,
  ): Promise<GeoSession> {
    const { clock } = this.#context.pool.env
    const reply = await callSecondary(clock, session, GEO_OPERATIONS.attachGeoPrimary.path, request)
    const { token, secure, warnings: notices = [] } = geoAttachment.safeParse(reply).data ?? {}
    const { name } = request.primary
    const view = await this.#change(name, session.secondary, earlier => {
      const planned = plan(earlier)
      return token === undefined ? planned : { ...planned, pairing: { ...planned.pairing, token } }
    })
    if (
      secure !== true &&
      this.#context.pool.state.securityOf(this.#context.find(name)) !== undefined
    )
      notices.push(
        `${name} is secure, but ${session.secondary} ${secure === false ? 'is not' : 'may not be'}: its copy of the files needs no credentials. ` +
          `Run 'gluster volume secure ${session.pairing.volume} on' there.`,
      )
    return { ...view, warnings: [...notices, ...(view.warnings ?? [])] }
  }

  #switch(name: string, secondary: string, verb: Switch, force: boolean): Promise<GeoSession> {
    const { to, refusals } = SWITCHES[verb]
    return this.#change(name, secondary, (earlier, volume) => {
      const session = created(name, secondary, earlier)
      const refusal = force ? undefined : refusals[session.state]
      if (refusal !== undefined)
        throw refused(`Geo-replication session between ${name} and ${secondary} ${refusal}.`)
      if (to !== 'started') return { ...session, state: to }
      requireStarted(volume)
      const own = secondaryOf(this.#context.pool.state.definition, volume)
      if (own?.state === 'receiving' && own.primary?.id === session.pairing.volumeId)
        throw refused(
          `Volume ${name} is now the secondary of ${secondary}. Use promote and failback to reverse that.`,
        )
      return { ...session, state: to }
    })
  }

  /** The pairing stays, so that `create` works again. The secondary stays read-only. */
  async #delete(name: string, secondary: string, command: GeoCommand): Promise<GeoSession> {
    const context = this.#context
    const volume = context.find(name)
    const foreign = foreignSessions(volume).find(each => each.secondary === secondary)
    if (foreign !== undefined) {
      await context.change(async () => {
        await context.updateVolume(name, each =>
          withoutForeign(each, other => other.secondary === secondary),
        )
        await context.apply()
      })
      return foreignView(volume, foreign)
    }
    return await this.#change(name, secondary, earlier => {
      const session = created(name, secondary, earlier)
      if (session.state === 'started' || session.state === 'paused')
        throw refused(
          `Geo-replication session between ${name} and ${secondary} is still active. Please stop the session and retry.`,
        )
      return {
        ...session,
        state: 'paired',
        config: {},
        checkpoint: null,
        distrust: command.resetSyncTime,
      }
    })
  }

  /** A session replaces the foreign one to the same secondary. Those of deleted volumes are dropped. */
  #change(
    name: string,
    secondary: string,
    plan: (earlier: Session | undefined, volume: Volume, others: readonly Session[]) => Session,
  ): Promise<GeoSession> {
    const context = this.#context
    return context.change(async () => {
      const after = await context.pool.store.update(definition => {
        const volume = context.find(name)
        const ids = new Set([...definition.volumes.values()].map(({ id }) => id))
        const all = GEO_SESSIONS.read(definition).filter(({ volumeId }) => ids.has(volumeId))
        const earlier = all.find(each => isBetween(each, volume, secondary))
        const others = all.filter(each => each !== earlier)
        const planned = plan(earlier, volume, others)
        const ships = settingOf(planned, 'snapshots') && planned.id === earlier?.id
        const sameSecondary = earlier?.pairing.volumeId === planned.pairing.volumeId
        const sent = sameSecondary ? passedSerial(definition, earlier) : null
        const session = {
          ...planned,
          shipment: { sent, sending: ships ? planned.shipment.sending : null },
        }
        const base =
          ships || earlier === undefined ? definition : withoutShipment(definition, earlier)
        const next = GEO_SESSIONS.write(base, [...others, session])
        const adopted = withoutForeign(
          volume,
          each => each.secondaryId === session.pairing.volumeId || each.secondary === secondary,
        )
        if (session.state === 'paired' || adopted === volume) return next
        context.requireIdle(definition, name)
        return withVolume(next, adopted)
      })
      const { warnings } = await context.apply()
      const volume = context.find(name)
      const session = GEO_SESSIONS.read(after).find(each =>
        isBetween(each, volume, secondary),
      ) as Session
      const view = sessionView(context, volume, session, await collectReports(context, [volume]))
      return { ...view, warnings: [...warnings] }
    })
  }

  #newId(): string {
    return gfidText(this.#context.pool.env.random.uuid())
  }
}

function isBetween(session: Session, { id }: Volume, secondary: string): boolean {
  return session.volumeId === id && session.secondary === secondary
}

function created(name: string, secondary: string, session: Session | undefined): Session {
  if (session !== undefined && session.state !== 'paired') return session
  const message = `Geo-replication session between ${name} and ${secondary} does not exist.`
  throw new ManagementError('GEO_SESSION_NOT_FOUND', message)
}

function requireStarted({ name, status }: Volume): void {
  if (status === 'started') return
  throw new ManagementError(
    'VOLUME_NOT_STARTED',
    `Volume ${name} needs to be started before geo-replication start`,
  )
}
