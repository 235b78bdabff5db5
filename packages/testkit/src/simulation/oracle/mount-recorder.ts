/**
 * MountRecorder: records the system calls on a mount, as their programs see them above the kernel's caches. Each step
 * of a call counts as the fop of the same meaning, so that one oracle judges mounts and the library.
 */

import {
  type AnyXlatorDefinition,
  type Ctx,
  defineXlator,
  Errno,
  failure,
  type FopArgs,
  Iatt,
  NULL_GFID,
  OpenFlag,
  type Reply,
} from '@ashlar/core'
import type { KernelFile, KernelInode } from '../../kernel/inode.ts'
import { type Entry, errnoOf, type Step, type SystemCall } from '../../kernel/process.ts'
import type { Monitor } from '../../kernel/task.ts'
import type { Cells } from './cells.ts'
import { idOf, Register } from './claims.ts'
import type { Call, History, Open, ProgramCall } from './history.ts'
import { recordReply } from './recorder.ts'
import { ANYTHING, type Context, SEMANTICS } from './semantics.ts'

const CREATIONS = ['create', 'mkdir', 'symlink'] as const

interface Running {
  readonly context: Context
  readonly args: object
  /** The object that the bricks have renamed. */
  renamed?: Iatt
}

export class MountRecorder {
  readonly #history: History
  readonly #cells: Cells
  readonly #client: string
  readonly #opens = new WeakMap<KernelFile, Open>()
  /** The open file that has created an inode, until its first close. */
  readonly #creators = new WeakMap<KernelInode, KernelFile>()
  /** The current step of each process. */
  readonly #running = new Map<number, Running>()

  constructor(history: History, cells: Cells, client: string) {
    this.#history = history
    this.#cells = cells
    this.#client = client
  }

  readonly monitor: Monitor = (text, start) => {
    const steps: Call[] = []
    const [call, result] = start((step, run) => this.#record(record, step, run))
    const record: ProgramCall = { client: this.#client, text, steps, call }
    this.#history.programCalls.push(record)
    return result
  }

  /**
   * A translator for the top of the graph. No program learns which object a failed create may have left, or which one
   * a rename has moved, but the oracle needs both to judge later calls.
   */
  get tap(): AnyXlatorDefinition {
    return defineXlator({
      type: 'testing/tap',
      options: {},
      create: self => ({
        create: (ctx, args) => self.child.create(ctx, this.#creating(ctx, args)),
        mkdir: (ctx, args) => self.child.mkdir(ctx, this.#creating(ctx, args)),
        symlink: (ctx, args) => self.child.symlink(ctx, this.#creating(ctx, args)),
        rename: async (ctx, args) => {
          const reply = await self.child.rename(ctx, args)
          const running = this.#running.get(ctx.pid)
          if (reply.ok && running !== undefined) running.renamed = reply.stat
          return reply
        },
      }),
    })
  }

  #creating<A extends FopArgs[(typeof CREATIONS)[number]]>({ pid }: Ctx, sent: A): A {
    const { context, args } = this.#running.get(pid) as Running
    SEMANTICS[context.call.fop as 'create']?.request?.(context, {
      ...args,
      xdata: sent.xdata,
    } as never)
    return sent
  }

  async #record<T extends object | void>(
    { steps, call: system }: ProgramCall,
    step: Step,
    run: () => Promise<T>,
  ): Promise<T> {
    const { fop } = step
    const { pid, owner } = system.process
    const call = this.#begin(step, `${this.#client}.${Number(owner.slice(2))}`)
    const context = { call, cells: this.#cells, history: this.#history }
    const running: Running = { context, args: argsOf(step, call) }
    steps.push(call)
    this.#running.set(pid, running)
    if (!CREATIONS.some(each => each === fop))
      SEMANTICS[fop]?.request?.(context, running.args as never)
    try {
      const result = await run()
      const reply = { ok: true, stat: running.renamed, poststat: new Iatt(), ...result }
      if ('file' in reply) this.#opened(reply.file as KernelFile, call)
      recordReply(context, argsOf(step, call), reply as Reply<'stat'>)
      return result
    } catch (error) {
      if (isCancelled(system, errnoOf(error))) call.claims.push(ANYTHING)
      recordReply(context, running.args, failure(errnoOf(error)))
      if (call.errno === Errno.ESTALE && system.mayRepeat && fop !== 'lookup')
        // The bridge asks for a new lookup in this way. The program gets only the result of the second attempt.
        call.claims.splice(0, call.claims.length, ANYTHING)
      throw error
    } finally {
      // The kernel extends the file only after the last request of a write.
      if (fop === 'writev') for (const part of steps) part.ended = call.ended
      this.#running.delete(pid)
    }
  }

  #begin({ fop, on }: Step, owner: string): Call {
    const client = this.#client
    const inode = 'nodeid' in on ? on : on.inode
    const creator = inode && this.#creators.get(inode)
    const isHeldBack = fop === 'setattr' && creator !== undefined
    const file = isHeldBack ? creator : 'fh' in on ? on : undefined
    const call = this.#history.begin({
      client,
      observer: client,
      fop,
      open: file && this.#opens.get(file),
    })
    const entry = 'name' in on && Register.entry(idOf(on.directory.stat.gfid), on.name)
    call.owner = owner
    call.gfid = inode && idOf(inode.stat.gfid)
    call.text = [entry, call.gfid, file && `#${file.fh}`].filter(Boolean).join(' ')
    call.buffered = isHeldBack || (fop === 'writev' && ((file?.flags ?? 0) & OpenFlag.DSYNC) === 0)
    if (fop === 'flush' && creator === on) this.#creators.delete(creator.inode)
    return call
  }

  #opened(file: KernelFile, call: Call): void {
    call.text += ` #${file.fh}`
    this.#opens.set(file, { at: call.started, flags: file.flags, listed: new Set() })
    if (call.fop === 'create') this.#creators.set(file.inode, file)
  }
}

/** A killed program sees no errno. */
function isCancelled({ process, isSignalled }: SystemCall, errno: number): boolean {
  return process.isKilled || (isSignalled && errno === Errno.EINTR)
}

/** Each machine numbers its own lock owners, so the history has longer names for them. */
function argsOf({ on, to, args = {} }: Step, { owner }: Call): object {
  const flock = 'flock' in args && { flock: { ...(args.flock as object), lkOwner: owner } }
  if ('fh' in on) return { ...args, ...flock }
  return to === undefined ? { ...args, loc: locOf(on) } : { oldloc: locOf(on), newloc: locOf(to) }
}

/** The members of a `Loc` that semantics.ts reads. */
function locOf(place: Entry | KernelInode): object {
  const {
    directory,
    name = '',
    inode,
  }: Partial<Entry> = 'nodeid' in place ? { inode: place } : place
  const gfid = inode?.stat.gfid ?? NULL_GFID
  const pargfid = directory?.stat.gfid ?? NULL_GFID
  return {
    gfid,
    pargfid,
    name,
    inode: { gfid, linked: inode !== undefined, isDirectory: inode?.isDirectory },
  }
}
