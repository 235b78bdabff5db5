/**
 * CountedNetwork: a network that records outgoing fops, so that a test can assert an operation's
 * round trips.
 *
 * A call's round follows that of the last reply, and those of all replies on its own connection.
 * Concurrent calls share a round, however many bricks they go to, and even if one brick is ahead.
 */

import type { Network, StreamHandler } from '@ashlar/core'
import {
  type CallHeader,
  compoundProgram,
  compoundProgram2,
  type CompoundStep,
  decodeCall,
  decodeMessageStart,
  fopProgram,
  MessageType,
  type Program,
  Reader,
  RecordAssembler,
} from '@ashlar/wire'

const PROGRAMS: readonly Program[] = [fopProgram, compoundProgram, compoundProgram2]

export interface SentCall {
  /** Name of the procedure; of a compound with its steps: `COMPOUND(INODELK MKDIR)`. */
  readonly name: string
  /** From 1. */
  readonly round: number
}

export interface CountedNetwork extends Network {
  /** The latest round with a reply since the last `take`. */
  readonly rounds: number
  /** Calls that were sent since the last `take`, in order. */
  take(): SentCall[]
}

/** Both directions of one connection. */
export interface FopWatch {
  readonly out: RecordAssembler
  readonly back: RecordAssembler
}

/** Calls `sent` with the name of each fop, and the function that it returns at the fop's reply. */
export function watchFops(sent: (name: string) => () => void): FopWatch {
  const waiting = new Map<number, () => void>()
  const out = new RecordAssembler((buffer, start, end) => {
    const reader = new Reader().reset(buffer, start, end, false)
    const { xid, type } = decodeMessageStart(reader)
    if (type !== MessageType.CALL) return
    const name = nameOf(decodeCall(reader, xid), reader)
    if (name !== undefined) waiting.set(xid, sent(name))
  })
  const back = new RecordAssembler((buffer, start, end) => {
    const { xid, type } = decodeMessageStart(new Reader().reset(buffer, start, end, false))
    if (type !== MessageType.REPLY) return
    waiting.get(xid)?.()
    waiting.delete(xid)
  })
  return { out, back }
}

export function countedNetwork(network: Network): CountedNetwork {
  let sent: SentCall[] = []
  let rounds = 0

  /** The round of the last reply, and the highest one of each connection. */
  let latest = 0
  const reached = new Map<FopWatch, number>()

  const watch = (): FopWatch => {
    const connection: FopWatch = watchFops(name => {
      const call = { name, round: Math.max(latest, reached.get(connection) ?? 0) + 1 }
      sent.push(call)
      return () => {
        if (!sent.includes(call)) return
        latest = call.round
        reached.set(connection, Math.max(latest, reached.get(connection) ?? 0))
        rounds = Math.max(rounds, latest)
      }
    })
    return connection
  }

  return {
    connect(address, handler, options) {
      const { out, back } = watch()
      const watching: StreamHandler = {
        opened: () => handler.opened(),
        target: () => handler.target(),
        received(buffer, length) {
          back.received(Buffer.from(buffer.subarray(0, length)), length)
          handler.received(buffer, length)
        },
        drained: () => handler.drained(),
        closed: reason => handler.closed(reason),
      }
      const stream = network.connect(address, watching, options)
      const write = stream.write.bind(stream)
      stream.write = chunks => {
        for (const chunk of chunks) out.received(Buffer.from(chunk), chunk.length)
        write(chunks)
      }
      return stream
    },
    listen: (address, accept, options) => network.listen(address, accept, options),
    get rounds() {
      return rounds
    },
    take() {
      const taken = sent
      sent = []
      rounds = 0
      latest = 0
      reached.clear()
      return taken
    },
  }
}

/** Undefined for calls that are no fops. */
function nameOf(call: CallHeader, reader: Reader): string | undefined {
  const program = PROGRAMS.find(
    each => each.number === call.program && each.version === call.version,
  )
  const row = program?.byNumber[call.procedure]
  if (row === undefined || program === fopProgram) return row?.name
  const steps = (row.request.decode(reader) as CompoundStep[]).map(step => step.row.name)
  return `COMPOUND(${steps.join(' ')})`
}
