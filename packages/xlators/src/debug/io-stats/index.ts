/**
 * debug/io-stats: the top of every graph. Counts and times fops while `volume profile` is on, keeps
 * a brick's lists for `volume top` and its histograms for metrics, and sets the process's log level.
 */

import {
  type ContextKey,
  type Ctx,
  defineOptions,
  defineXlator,
  Errno,
  type Fd,
  FOP_NAMES,
  type FopArgs,
  type FopName,
  type Gfid,
  gfidText,
  inodeLoc,
  parseLogLevel,
  type Reply,
  ROOT_CTX,
  type Xlator,
  type XlatorSelf,
} from '@ashlar/core'
import { namesOn } from '../../cluster/shared/paths-on-brick.ts'
import {
  type CallCounts,
  type CountedList,
  FileRankings,
  type Score,
  type ThroughputList,
} from './file-rankings.ts'
import { Meter, type MeterReading } from './meter.ts'
import { Interval, type PeriodReport } from './statistics.ts'

const options = defineOptions({
  'latency-measurement': {
    kind: 'bool',
    default: 'off',
    since: 1,
    doc: 'Measure how long each kind of operation takes.',
  },
  'count-fop-hits': { kind: 'bool', default: 'off', since: 1, doc: 'Count operations.' },
  'ios-dump-interval': {
    kind: 'int',
    default: '0',
    min: 0,
    max: 3600,
    since: 1,
    doc: 'Seconds between dumps of the statistics to a file; 0: never.',
  },
  'log-level': {
    kind: 'string',
    default: 'INFO',
    since: 1,
    doc: 'Least severe lines that the log keeps.',
  },
})

const COUNTED_IN: Partial<Record<FopName, CountedList>> = {
  open: 'open',
  opendir: 'opendir',
  readv: 'read',
  writev: 'write',
  readdir: 'readdir',
  readdirp: 'readdir',
}

type Self = XlatorSelf<typeof options>
type AnyFop = (ctx: Ctx, args: FopArgs[FopName]) => Promise<Reply<FopName>>

export type TopListName = CountedList | ThroughputList

export interface ProfileReport {
  readonly cumulative: PeriodReport
  readonly interval: PeriodReport
  readonly intervalNumber: number
}

export interface TopReport {
  readonly files: readonly (Score & { readonly path: string })[]
  readonly openFds: number
  readonly openFdsMax: number
  readonly openFdsMaxTime: string | null
}

export interface IoStatsControl {
  /** `advance` starts a new interval. */
  profile(request: { readonly advance: boolean }): ProfileReport
  'clear-profile'(): void
  top(request: { readonly list: TopListName; readonly limit: number }): Promise<TopReport>
  'clear-top'(): void
  meter(): MeterReading
}

export class IoStats {
  /** Whether fops are counted and timed. */
  measuring = false
  readonly meter: Meter = new Meter()
  readonly #self: Self
  readonly #isOpen: ContextKey<boolean>
  readonly #callCounts: ContextKey<CallCounts>
  #rankings: FileRankings
  /** Open regular files. Only a brick counts them. */
  #openFds = 0
  #openFdsMax = 0
  #openFdsMaxTime: string | null = null
  /** The log level comes from the volume. */
  #levelled = false
  #cumulative = new Interval(0)
  #interval = new Interval(0)
  #intervalNumber = 0

  constructor(self: Self) {
    this.#self = self
    this.#isOpen = self.contextKey()
    this.#callCounts = self.contextKey()
    this.#rankings = new FileRankings(this.#callCounts)
    this.clearProfile()
  }

  configure(): void {
    const { options: values } = this.#self
    const measuring = values['latency-measurement'] || values['count-fop-hits']
    // The duration must not include a time in which nothing was counted.
    if (measuring && !this.measuring) this.clearProfile()
    this.measuring = measuring
    this.#setLogLevel()
  }

  async measured(
    fop: FopName,
    call: AnyFop,
    ctx: Ctx,
    args: FopArgs[FopName],
  ): Promise<Reply<FopName>> {
    const { clock } = this.#self.env
    const start = clock.monotonic()
    const reply = await call(ctx, args)
    const microseconds = (clock.monotonic() - start) * 1000
    this.#cumulative.called(fop, microseconds, reply.ok)
    this.#interval.called(fop, microseconds, reply.ok)
    if (reply.ok && fop === 'copy_file_range') {
      const { copied } = reply as { copied: number }
      for (const interval of [this.#cumulative, this.#interval]) {
        interval.read(copied)
        interval.wrote(copied)
      }
    }
    if (!reply.ok || (fop !== 'readv' && fop !== 'writev')) return reply
    const reading = fop === 'readv'
    const bytes = reading
      ? (reply as { data: Buffer }).data.length
      : (reply as { written: number }).written
    for (const interval of [this.#cumulative, this.#interval]) {
      if (reading) interval.read(bytes)
      else interval.wrote(bytes)
    }
    if (microseconds > 0) {
      const { inode } = (args as FopArgs['readv']).fd
      const list = reading ? 'read-perf' : 'write-perf'
      this.#rankings.measure(list, inode, bytes / microseconds, this.#now())
    }
    return reply
  }

  /** Adds the meter to a fop. */
  metered(fop: FopName, call: AnyFop): AnyFop {
    const { meter } = this
    const { clock } = this.#self.env
    const histogram = meter.histogram(fop)
    return (ctx, args) => {
      if (!meter.running) return call(ctx, args)
      const start = clock.monotonic()
      return call(ctx, args).then(reply => {
        histogram.record(clock.monotonic() - start, reply.ok)
        if (!reply.ok) return reply
        if (fop === 'readv') meter.bytesRead += (reply as { data: Buffer }).data.length
        else if (fop === 'writev') meter.bytesWritten += (reply as { written: number }).written
        else if (fop === 'copy_file_range') {
          const { copied } = reply as { copied: number }
          meter.bytesRead += copied
          meter.bytesWritten += copied
        }
        return reply
      })
    }
  }

  /** Adds the accounting for `volume top` to a fop. It counts requests, so it awaits no reply. */
  ranked(fop: FopName, call: AnyFop): AnyFop {
    const list = COUNTED_IN[fop]
    const opensFile = fop === 'open' || fop === 'create'
    if (list === undefined && !opensFile) return call
    return (ctx, args) => {
      const { fd } = args as FopArgs['open']
      if (list !== undefined) this.#rankings.count(list, fd.inode)
      const reply = call(ctx, args)
      return opensFile ? reply.then(result => this.#opened(fd, result)) : reply
    }
  }

  /** The level from the command line applies until the volume sets one. */
  #setLogLevel(): void {
    const given = this.#self.texts.has('log-level')
    if (!given && !this.#levelled) return
    this.#levelled = given
    const level = parseLogLevel(this.#self.options['log-level'])
    if (level !== undefined) this.#self.env.log.setLevel(level)
  }

  #opened(fd: Fd, reply: Reply<FopName>): Reply<FopName> {
    if (!reply.ok || this.#isOpen.get(fd) === true) return reply
    this.#isOpen.set(fd, true)
    this.#openFds += 1
    if (this.#openFds > this.#openFdsMax) {
      this.#openFdsMax = this.#openFds
      this.#openFdsMaxTime = this.#now()
    }
    return reply
  }

  closed(fd: Fd): void {
    if (this.#isOpen.get(fd) === true) this.#openFds -= 1
  }

  /** With `advance`, ends the current interval and begins the next. */
  profile(advance: boolean): ProfileReport {
    const now = this.#self.env.clock.monotonic()
    const report = {
      cumulative: this.#cumulative.report(now),
      interval: this.#interval.report(now),
      intervalNumber: this.#intervalNumber,
    }
    if (advance) {
      this.#interval = new Interval(now)
      this.#intervalNumber += 1
    }
    return report
  }

  clearProfile(): void {
    const now = this.#self.env.clock.monotonic()
    this.#cumulative = new Interval(now)
    this.#interval = new Interval(now)
    this.#intervalNumber = 0
  }

  async top(list: TopListName, limit: number): Promise<TopReport> {
    const files: (Score & { path: string })[] = []
    for (const [gfid, score] of this.#rankings.list(list)) {
      if (files.length === limit) break
      const path = await this.#pathOf(gfid)
      if (path === undefined) this.#rankings.remove(gfid)
      else files.push({ path, ...score })
    }
    return {
      files,
      openFds: this.#openFds,
      openFdsMax: this.#openFdsMax,
      openFdsMaxTime: this.#openFdsMaxTime,
    }
  }

  clearTop(): void {
    this.#rankings = new FileRankings(this.#callCounts)
    this.#openFdsMax = this.#openFds
    this.#openFdsMaxTime = this.#openFds === 0 ? null : this.#now()
  }

  dump(): Readonly<Record<string, unknown>> {
    return { openFds: this.#openFds, openFdsMax: this.#openFdsMax, ...this.profile(false) }
  }

  /** A brick's inode table has no names, so this reads the disk. Undefined for a deleted file. */
  async #pathOf(gfid: Gfid): Promise<string | undefined> {
    const { child, inodes } = this.#self
    const inode = inodes.ref(inodes.obtain(gfid))
    try {
      const found = await child.lookup(ROOT_CTX, { loc: inodeLoc(inode) })
      if (!found.ok && (found.errno === Errno.ENOENT || found.errno === Errno.ESTALE))
        return undefined
      const names = await namesOn(child, ROOT_CTX, inode)
      return names === undefined ? `<gfid:${gfidText(gfid)}>` : `/${names.join('/')}`
    } finally {
      inodes.unref(inode)
    }
  }

  #now(): string {
    const { sec, nsec } = this.#self.env.clock.wall()
    return new Date(sec * 1000 + nsec / 1e6).toISOString()
  }
}

function create(self: Self): Xlator {
  const stats = new IoStats(self)
  const onBrick = self.graph.process.name === 'brick'
  const fops: Record<string, unknown> = {}
  for (const fop of FOP_NAMES) {
    const plain = self.child[fop] as AnyFop
    const call = onBrick ? stats.metered(fop, stats.ranked(fop, plain)) : plain
    fops[fop] = (ctx: Ctx, args: FopArgs[FopName]) =>
      stats.measuring ? stats.measured(fop, call, ctx, args) : call(ctx, args)
  }
  const control: IoStatsControl = {
    profile: ({ advance }) => stats.profile(advance),
    'clear-profile': () => stats.clearProfile(),
    top: ({ list, limit }) => stats.top(list, limit),
    'clear-top': () => stats.clearTop(),
    meter: () => stats.meter.read(),
  }
  return Object.assign(fops as Xlator, {
    control,
    start: () => stats.configure(),
    reconfigure: () => stats.configure(),
    release: (fd: Fd) => stats.closed(fd),
    dump: () => stats.dump(),
  })
}

export const ioStats = defineXlator({ type: 'debug/io-stats', options, create })
