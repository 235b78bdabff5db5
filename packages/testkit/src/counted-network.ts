/**
 * CountedNetwork: a network that records outgoing fops, so that a test can assert an operation's
 * round trips.
 *
 * A call's round is one more than that of the latest call whose reply had arrived when it was sent.
 * Concurrent calls share a round, however many bricks they go to.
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

  const watch = (): FopWatch =>
    watchFops(name => {
      const call = { name, round: rounds + 1 }
      sent.push(call)
      return () => {
        if (sent.includes(call)) rounds = Math.max(rounds, call.round)
      }
    })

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
