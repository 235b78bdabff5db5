/** Round: some faults and perhaps a command while the programs work, and then the repair and the heal. */

import type { SimulatedBrick } from './cluster.ts'
import { type Epilogue, STEP_MS_MAX } from './command-steps.ts'
import { COMMANDS, isNeeded } from './commands.ts'
import { Damage, RECONNECT_MS_MAX } from './damage.ts'
import { FAULTS } from './faults.ts'
import { checkHealInfo } from './heal-info.ts'
import { changeMounts } from './mount/changes.ts'
import type { Stage } from './stage.ts'
import { differences } from './stored.ts'
import type { CommandName, Course, FaultName } from './vocabulary.ts'

const OPERATIONS_MAX = 110
/** Those that open files and leave unsynced data, before a round's first fault. */
const OPENING_OPERATIONS = 6
/** Those that hurry when a fault has struck. */
const STRUCK_OPERATIONS = 20
/** The hurried operations have ended by then. */
const RACE_MS = 200
const SHORT_MS_MAX = 9000
/** Longer than the oracle lets a call wait without need. */
const ABSENCE_MS = 30_000
/** Of the faults of one round together, but for short ones. */
const FAULTS_MS_MAX = 700_000
/** For calls that wait for a dead client's lock. */
const IDLE_MS_MAX = 200_000
/** Several sweeps of the self-heal daemon. */
const HEAL_MS_MAX = 200_000
const HEAL_POLL_MS = 1500
/** Most clients have reconnected by then. */
const RECONNECT_MS = 3000

const STORM_FAULTS = 8

/** The courses in which the self-heal daemon may be down. */
const WITHOUT_HEALS = new Set<Course>(['one-brick', 'absence', 'hasty-replacement'])
/** A client reconnects to the bricks one by one after these, so others than the victim can miss its changes. */
const CUT_OFF_FAULTS = new Set<FaultName>(['isolation', 'partition'])
const REPLACEMENTS = new Set<CommandName>(['replace-brick', 'reset-brick', 'move-brick'])

export class Round {
  readonly #stage: Stage
  readonly #course: Course
  /** The position, in each set, of the brick that faults strike. */
  #position: number
  readonly #damage: Damage
  #leftMs = FAULTS_MS_MAX

  constructor(stage: Stage, course: Course) {
    this.#stage = stage
    this.#course = course
    this.#damage = new Damage(stage)
    const { setSize, options } = stage.scenario.plan
    // Half of a set has quorum only with the first brick.
    this.#position = setSize === 2 && 'quorum-type' in options ? 1 : stage.rng.integer(setSize)
  }

  /** Returns the differences that the heal has left. */
  async run(): Promise<string[]> {
    const stage = this.#stage
    const { pace, rng, scenario } = stage
    stage.note(`a round begins: ${this.#course}`)
    if (scenario.healsLate && WITHOUT_HEALS.has(this.#course)) {
      stage.note('the self-heal daemon stops')
      stage.cluster.stopClient(stage.cluster.healer, true)
    }
    const isCalm = this.#course === 'calm'
    pace.allow(isCalm ? 1.3 * OPERATIONS_MAX : OPERATIONS_MAX)
    if (scenario.isYoung === true) pace.allow(1 + rng.integer(OPENING_OPERATIONS))
    pace.hurry(isCalm ? OPERATIONS_MAX : OPENING_OPERATIONS)
    await stage.sleep(rng.between(50, rng.pick([200, 1500])))
    const command = scenario.commands.length === 0 ? undefined : rng.pick(scenario.commands)
    const [epilogue] = await Promise.all([
      command && this.#command(command),
      this.#faults(),
      changeMounts(stage),
    ])
    if (this.#course === 'aftershock') await this.#aftershock()
    await stage.sleep(rng.between(0, 4000))
    pace.allow(0)
    await stage.until(() => stage.programs.every(({ isBusy }) => !isBusy), IDLE_MS_MAX)
    const left = await this.#settle()
    if (!epilogue || left.length > 0) return left
    await epilogue()
    this.#damage.disturb()
    return this.#settle()
  }

  async #command(name: CommandName): Promise<Epilogue | void> {
    const stage = this.#stage
    const isExchange = REPLACEMENTS.has(name)
    // glusterd or the operator does without a brick only while the others are current.
    if (
      (isExchange || name === 'snapshot') &&
      this.#course !== 'one-brick' &&
      this.#course !== 'calm'
    )
      return
    if (isExchange) this.#damage.disturb()
    await stage.sleep(stage.rng.between(0, 2000))
    const victim = this.#victim()
    const mayBeNeeded =
      name === 'replace-brick' && stage.scenario.faults.some(fault => CUT_OFF_FAULTS.has(fault))
    if (mayBeNeeded && victim.up && (await isNeeded(stage, victim)))
      return stage.note(`${victim.name} cannot be replaced yet`)
    return COMMANDS[name](stage, victim)
  }

  async #faults(): Promise<void> {
    const { rng, scenario } = this.#stage
    if (this.#course === 'calm') return
    if (this.#course === 'blackout' || this.#course === 'burnout') return this.#blackout()
    if (this.#course === 'overlapping') return this.#overlap()
    if (this.#course === 'aftershock') return this.#strike('kill', false)
    if (this.#course === 'mid-heal') return this.#interruptHeal()
    if (this.#course === 'double-loss') return this.#loseTwice()
    if (this.#course === 'absence') return this.#absence()
    if (this.#course === 'hasty-replacement') return this.#replaceHastily()
    if (this.#course === 'reboots') return this.#reboots()
    if (this.#course === 'storm') return this.#storm()
    const count = this.#course === 'rolling' ? 2 + rng.integer(3) : 1 + rng.integer(3)
    for (let number = 0; number < count; number++) {
      this.#stage.pace.allowAtLeast(STRUCK_OPERATIONS)
      await this.#strike(rng.pick(scenario.faults), number > 0)
      if (this.#course === 'rolling')
        this.#position += 1 + rng.integer(Math.max(1, scenario.plan.setSize - 1))
    }
  }

  async #storm(): Promise<void> {
    const stage = this.#stage
    const { rng, scenario, pace } = stage
    for (let number = 0; number < STORM_FAULTS; number++) {
      pace.allow(STRUCK_OPERATIONS)
      await this.#strike(rng.pick(scenario.faults), false, rng.between(1, RECONNECT_MS))
      pace.allow(0)
      await stage.until(() => stage.isConnected(), RECONNECT_MS_MAX)
      await stage.sleep(RECONNECT_MS)
    }
  }

  async #absence(): Promise<void> {
    const stage = this.#stage
    // More operations would change every file and directory.
    stage.pace.allow(OPENING_OPERATIONS)
    // No file needs an arbiter.
    if (stage.scenario.plan.arbiter) this.#position = 0
    await this.#strike('kill', false, SHORT_MS_MAX)
    await stage.until(() => stage.isConnected(), RECONNECT_MS_MAX)
    stage.pace.burst(OPERATIONS_MAX / 2)
    stage.pace.hurry(0)
    this.#position += 1
    await this.#strike('kill', false, ABSENCE_MS)
  }

  async #replaceHastily(): Promise<void> {
    const stage = this.#stage
    await this.#strike('kill', false)
    await stage.until(() => stage.isConnected(), RECONNECT_MS_MAX)
    this.#position += 1 + stage.rng.integer(stage.scenario.plan.setSize - 1)
    const victim = this.#victim()
    if (await isNeeded(stage, victim)) return stage.note(`${victim.name} cannot be replaced yet`)
    this.#damage.strike(victim, FAULTS.kill)
    await this.#replace(victim)
    // Two stale bricks leave the set without a quorum until the heal.
    await stage.cluster.startHealer()
    await stage.until(() => differences(stage.cluster).length === 0, HEAL_MS_MAX, HEAL_POLL_MS)
    this.#damage.repaired()
  }

  async #overlap(): Promise<void> {
    const { rng, scenario } = this.#stage
    const first = this.#strike(rng.pick(scenario.faults), false)
    this.#position += 1 + rng.integer(Math.max(1, scenario.plan.setSize - 1))
    await Promise.all([first, this.#strike(rng.pick(scenario.faults), true)])
  }

  /** The second loss must not undo what the recovery from the first has promised. */
  async #loseTwice(): Promise<void> {
    const { rng, pace, moments } = this.#stage
    const first = rng.pick(['blackout', 'power', 'failed-sync'] as const)
    await (first === 'blackout' ? this.#blackout(false, 'power') : this.#strike(first, false))
    pace.burst(STRUCK_OPERATIONS)
    if (rng.chance(0.4)) await moments.daemonAtWork()
    this.#position += rng.integer(2)
    await (rng.chance(0.7) ? this.#blackout(false, 'power') : this.#strike('power', true))
  }

  /** A round has one fault of the longest kind at most. */
  #duration(): number {
    const { rng, scenario } = this.#stage
    const mostMs = rng.pick(scenario.durationsMs.filter(ms => ms <= this.#leftMs))
    const ms = rng.between(mostMs > SHORT_MS_MAX ? mostMs / 2 : 1, mostMs)
    this.#leftMs = Math.max(this.#leftMs - ms, Math.min(...scenario.durationsMs))
    return ms
  }

  /** Programs that have used up their operations get more before a long fault ends. */
  async #outlast(ms: number): Promise<void> {
    const stage = this.#stage
    if (ms <= SHORT_MS_MAX) return stage.sleep(ms)
    const before = stage.rng.between(0, SHORT_MS_MAX)
    await stage.sleep(ms - before)
    stage.pace.burst(STRUCK_OPERATIONS / 2)
    await stage.sleep(before)
    stage.pace.burst(STRUCK_OPERATIONS)
  }

  async #interruptHeal(): Promise<void> {
    const { rng, scenario, pace } = this.#stage
    const isRefill =
      scenario.isSettled !== true &&
      scenario.commands.length === 0 &&
      scenario.plan.setSize > 1 &&
      rng.chance(0.5)
    const victim = this.#victim()
    const cause = isRefill ? this.#replace(victim) : this.#strike('kill', false)
    // The command goes on until the clients have the volfile, and the heal does not wait for that.
    const hasLeft = (): boolean => !this.#stage.cluster.bricks.includes(victim)
    await (isRefill ? Promise.race([cause, this.#stage.until(hasLeft, STEP_MS_MAX, 5)]) : cause)
    if (rng.chance(0.7)) pace.allow(0)
    if (rng.chance(0.5)) await this.#blackout()
    else await this.#strike(rng.pick(scenario.faults), true)
    await cause
    pace.allow(OPERATIONS_MAX / 4)
  }

  async #replace(victim: SimulatedBrick): Promise<void> {
    this.#damage.disturb()
    await COMMANDS['replace-brick'](this.#stage, victim)
  }

  /** The operator waits only until the bricks are online. */
  async #reboots(): Promise<void> {
    const stage = this.#stage
    const { rng, cluster, pace } = stage
    this.#damage.disturb()
    for (let count = 2 + rng.integer(3); count > 0; count--) {
      const bricks = cluster.sets.map(set => set[this.#position % set.length] as SimulatedBrick)
      this.#position += 1
      stage.note(`reboot of ${bricks.map(({ name }) => name).join(', ')}`)
      pace.hurry(10)
      await stage.sleep(rng.between(0, 20))
      await Promise.all(bricks.map(brick => cluster.shutDown(brick)))
      pace.hurry(10)
      await stage.sleep(rng.between(500, 3000))
      for (const brick of bricks) await cluster.startBrick(brick)
      await stage.sleep(rng.between(100, 1500))
    }
  }

  async #strike(wanted: FaultName, isHealing: boolean, lastsMs?: number): Promise<void> {
    const stage = this.#stage
    const { rng } = stage
    const name = this.#permitted(wanted)
    const brick = this.#victim()
    const ms = lastsMs ?? this.#duration()
    const isBusy = isHealing || stage.scenario.commands.length > 0
    const losesPower = FAULTS[name].effect === 'power'
    const interrupts = isHealing && this.#course === 'mid-heal'
    const repair = await stage.moments.at(brick, { isBusy, losesPower, interrupts }, sender => {
      stage.focus.phase += 1
      stage.note(
        `${name} strikes${FAULTS[name].effect === 'other' ? '' : ` ${brick.name}`} for ${Math.round(ms)} ms`,
      )
      this.#damage.strike(brick, FAULTS[name])
      return FAULTS[name].strike({ stage, brick, ms, sender })
    })
    await stage.sleep(0)
    // Without further calls, nothing covers up what the fault has done to the last ones.
    const races = isHealing && stage.scenario.habits.includes('racing') && rng.chance(0.7)
    if (races) stage.pace.rest(Number.POSITIVE_INFINITY)
    else if (this.#course === 'absence') stage.pace.burst(STRUCK_OPERATIONS)
    else if (rng.chance(0.25)) stage.pace.rest(ms)
    else stage.pace.hurry(STRUCK_OPERATIONS)
    await this.#outlast(ms)
    const { plan, commands } = stage.scenario
    const isOnlyFault = name === 'kill' && this.#course === 'one-brick' && commands.length === 0
    if (isOnlyFault && plan.setSize > 1 && plan.disperse === undefined) await checkHealInfo(stage)
    stage.note(`${name} ends`)
    stage.focus.phase += 1
    await repair()
    this.#damage.repaired()
    if (races) await this.#raceHeal()
    // No heal makes the clients hurry when they have the stale brick again.
    if (stage.scenario.healsLate) void stage.sleep(RECONNECT_MS).then(() => stage.pace.hurry(30))
  }

  async #raceHeal(): Promise<void> {
    const stage = this.#stage
    await stage.moments.daemonCopying()
    stage.pace.rest(0)
    stage.pace.burst(STRUCK_OPERATIONS)
    await stage.sleep(RACE_MS)
  }

  /** Without a synced undo log disperse has a write hole, which a power failure opens if it takes the writer too. */
  #permitted(name: FaultName): FaultName {
    const hasWriteHole = this.#stage.scenario.plan.disperse?.undoLog === 'on'
    const isAlone =
      name === 'power' &&
      this.#course === 'one-brick' &&
      !this.#stage.scenario.faults.includes('client-crash')
    return FAULTS[name].effect === 'power' && hasWriteHole && !isAlone ? 'kill' : name
  }

  /** Clients that go on writing would sync or replace what the heal has written. */
  async #aftershock(): Promise<void> {
    const { pace, moments, rng } = this.#stage
    const isQuiet = rng.chance(0.7)
    if (isQuiet) pace.allow(0)
    await moments.daemonAtWork()
    await moments.daemonsIdle()
    await this.#blackout(isQuiet)
    pace.allow(OPERATIONS_MAX / 4)
  }

  async #blackout(isImmediate = false, wanted?: FaultName): Promise<void> {
    const stage = this.#stage
    const { rng, cluster, scenario } = stage
    const power = FAULTS[this.#permitted(wanted ?? rng.pick(scenario.faults))].effect === 'power'
    const interrupts = this.#course === 'mid-heal'
    const aim = {
      isBusy: interrupts || scenario.commands.length > 0,
      losesPower: power,
      interrupts,
    }
    const strike = (): SimulatedBrick[] => {
      stage.note(power ? 'all servers lose power' : "all the servers' processes are killed")
      stage.focus.phase += 1
      this.#damage.blackout(power)
      const count = scenario.sparesClients ? Number(scenario.takesOneClient) : undefined
      for (const client of stage.liveClients.slice(0, count)) stage.killClient(client, !power)
      for (const daemon of cluster.daemons) cluster.stopClient(daemon, !power)
      // Then no record remains of a repair whose data is still in the cache.
      if (power && rng.chance(0.4))
        for (const { disk } of cluster.bricks) disk.files.commitJournal()
      for (const brick of cluster.bricks)
        stage.note(`${brick.name} stops: ${cluster.stopBrick(brick, power)}`)
      return cluster.bricks
    }
    if (aim.isBusy && !isImmediate && !interrupts) await stage.moments.daemonAtWork()
    const bricks = isImmediate ? strike() : await stage.moments.at(this.#victim(), aim, strike)
    // Further writes would cover up what the blackout has done to the last ones.
    if (rng.chance(0.4)) stage.pace.allow(0)
    // A sync that fails during the outage would excuse the loss of the writes before it.
    if (scenario.isSpread) stage.pace.rest(Number.POSITIVE_INFINITY)
    const spanMs = rng.pick([100, 3000])
    if (scenario.sparesClients) {
      const ms = this.#duration()
      await this.#outlast(ms)
      stage.pace.burst(STRUCK_OPERATIONS)
    }
    const start = async (brick: SimulatedBrick): Promise<void> => {
      await stage.sleep(rng.between(1, spanMs))
      stage.note(`${brick.name} starts`)
      await cluster.startBrick(brick)
    }
    const startOthers = async (): Promise<void> => {
      await stage.sleep(rng.between(1, spanMs))
      await cluster.startHealer()
      await stage.fillClients()
    }
    const dead = this.#course === 'burnout' ? this.#victim() : undefined
    await Promise.all([...bricks.filter(brick => brick !== dead).map(start), startOthers()])
    if (dead !== undefined) await this.#replaceDead(dead)
    stage.focus.phase += 1
    this.#damage.repaired()
    if (!scenario.isSpread) return
    await stage.until(() => stage.isConnected(), RECONNECT_MS_MAX)
    stage.pace.rest(0)
    stage.pace.allow(STRUCK_OPERATIONS)
    stage.pace.hurry(STRUCK_OPERATIONS)
  }

  /** What only the dead disk could have decided waits for the heal. */
  async #replaceDead(dead: SimulatedBrick): Promise<void> {
    const stage = this.#stage
    await stage.sleep(RECONNECT_MS + this.#duration())
    await this.#replace(dead)
    await stage.until(() => differences(stage.cluster).length === 0, HEAL_MS_MAX, HEAL_POLL_MS)
  }

  #victim(): SimulatedBrick {
    const set = this.#stage.rng.pick(this.#stage.cluster.sets)
    return set[this.#position % set.length] as SimulatedBrick
  }

  async #settle(): Promise<string[]> {
    const stage = this.#stage
    const { cluster } = stage
    for (const brick of cluster.bricks) await cluster.startBrick(brick)
    await cluster.startHealer()
    await stage.until(() => stage.isConnected(), RECONNECT_MS_MAX)
    this.#damage.endOutages()
    await stage.sleep(HEAL_POLL_MS)
    await stage.until(() => differences(cluster).length === 0, HEAL_MS_MAX, HEAL_POLL_MS)
    // What a failed sync has left only in the cache must be healed too.
    if (this.#course === 'one-brick' && cluster.plan.setSize > 1)
      for (const { disk } of cluster.bricks) disk.files.evictCleanPages()
    const left = differences(cluster)
    if (left.length === 0) this.#damage.healed()
    await stage.sleep(HEAL_POLL_MS)
    return left
  }
}
