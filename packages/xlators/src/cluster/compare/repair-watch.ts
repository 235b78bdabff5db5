/**
 * RepairWatch: the self-heal daemon's share of checking, for one set. It repairs the files that a
 * scrub has found, and compares recent changes after all bricks have stopped uncleanly.
 */

import { type Gfid, gfidText, onBug, S_IFREG } from '@ashlar/core'
import { only } from '@ashlar/formats'
import type { Redundancy } from '../shared/heal/redundancy.ts'
import { checkAttributes } from './attributes.ts'
import { checkData } from './data.ts'
import { CommandFailed, Examination, Interrupted, toGfid } from './examination.ts'

export class RepairWatch {
  readonly #redundancy: Redundancy
  #working = false

  constructor(redundancy: Redundancy) {
    this.#redundancy = redundancy
  }

  /** `bricks` are those of this server. A repair needs every brick of the set. */
  poll(bricks: readonly number[], stopped: () => boolean): void {
    const { set } = this.#redundancy
    // GlusterFS's bricks do not list their damaged files.
    const capable = set.areAshlar(set.all)
    if (this.#working || set.up !== set.all || !capable) return
    this.#working = true
    this.run(bricks, stopped)
      .catch(onBug(set.env, 'repairing damaged files'))
      .finally(() => (this.#working = false))
  }

  /** What is interrupted is repeated by the next poll. */
  async run(bricks: readonly number[], stopped: () => boolean): Promise<void> {
    const { log } = this.#redundancy.set.env
    const exam = new Examination(this.#redundancy, {
      repair: true,
      includesNameless: true,
      stopped,
      report: ({ bricks: damaged, note = '', ...rest }) =>
        log.warning('the bricks differ', { ...rest, bricks: damaged.join(' '), note }),
    })
    try {
      for (const index of bricks) {
        const { damaged, uncheckedSince } = await exam.send(index, 'needs', {})
        for (const gfid of damaged) await repairFile(exam, index, gfid)
        if (uncheckedSince !== null) await afterUncleanStop(exam, index)
      }
    } catch (error) {
      if (!(error instanceof Interrupted || error instanceof CommandFailed)) throw error
      log.debug('a repair is interrupted', { reason: error.message })
    }
  }
}

function repairFile(exam: Examination, index: number, gfid: string): Promise<void> {
  return exam.set.withInode(toGfid(gfid), S_IFREG, async inode => {
    try {
      const found = await exam.lookUp(inode)
      if (found === 'absent') throw new CommandFailed('another brick lacks the file')
      const { redundancy } = exam
      if (redundancy.standing(found) === 'pending' && redundancy.lacksIntactSource(found)) {
        if ((await exam.send(index, 'verify', { gfid })).verdict === 'good') return
        throw new CommandFailed('the other bricks lack its current data')
      }
      if (await checkAttributes(exam, inode)) await checkData(exam, inode, only(index))
    } catch (error) {
      if (!(error instanceof CommandFailed)) throw error
      await exam.send(index, 'unrepaired', { gfid, reason: error.message })
    }
  })
}

/**
 * The heal indices cover data and entries after a blackout, but an attribute can have reached some
 * disks only. If a brick has stayed up, there is nothing to compare. The first brick's server works.
 */
async function afterUncleanStop(exam: Examination, index: number): Promise<void> {
  const { set } = exam
  const needs = await exam.sendAll(set.all, 'needs', {})
  const times = needs.flatMap(each => each?.uncheckedSince ?? [])
  if (times.length < set.count) return void (await exam.send(index, 'checked', {}))
  if (index !== 0) return
  set.env.log.info('comparing the attributes that changed before all bricks stopped')
  for (let after: string | null = null, first = true; first || after !== null; first = false) {
    const pages = await Promise.all(
      times.map((since, brick) => exam.send(brick, 'recent', { after, since })),
    )
    const [last = null] = pages.flatMap(page => page.last ?? []).sort()
    const recent = pages.flatMap(({ gfids }) => gfids.filter(gfid => last !== null && gfid <= last))
    for (const gfid of new Set<Gfid>(recent.map(toGfid)))
      await set
        .withInode(gfid, 0, inode => checkAttributes(exam, inode, { afterBlackout: true }))
        .catch((error: unknown) => {
          if (!(error instanceof CommandFailed)) throw error
          set.env.log.warning('an object cannot be compared', {
            gfid: gfidText(gfid),
            reason: error.message,
          })
        })
    after = last
  }
  await exam.sendAll(set.all, 'checked', {})
  set.env.log.info('the recent changes are compared')
}
