/**
 * Program "Ashlar liveness": an extension by which a client and a brick find out within seconds that
 * the other has stopped working. docs/protocol-extensions.md has the rules.
 */

import { nothing, struct, text, uint } from '../codec.ts'
import { defineProgram, type ReplyOf, type RequestOf } from '../program.ts'

const pulse = struct({
  /** How long the brick's disk has made no progress with a test write. */
  stalledMs: uint,
  /** Counts the brick's heal steps. The client repeats it in its probes. */
  healSerial: uint,
})

export const livenessProgram = defineProgram(
  { number: 0x41_53_48_02, version: 1, name: 'Ashlar liveness' },
  {
    PROBE: {
      num: 1,
      name: 'PROBE',
      request: struct({ timeoutMs: uint, testsDisk: uint, healSerial: uint }),
      reply: pulse,
    },
    /** Ends a fence: the client has abandoned its locks. */
    RESUME: { num: 2, name: 'RESUME', request: nothing, reply: pulse },
    /** To the rest of a set: the client has dropped the brick with this id. */
    DROPPED: {
      num: 3,
      name: 'DROPPED',
      request: struct({ brick: text, drops: uint, latencyMs: uint, setLatencyMs: uint }),
      reply: pulse,
    },
    /** The answer to STOPPING: no change of this client needs the brick any more. */
    RELEASE: { num: 4, name: 'RELEASE', request: nothing, reply: pulse },
  },
)

/** Further procedures of the Callback program. Only a client that has sent a PROBE gets them. */
export const livenessCallbacks = {
  /** The client answers with a PROBE. */
  PULSE: { num: 0x41_53_01, name: 'PULSE', request: pulse, reply: nothing },
  FENCED: { num: 0x41_53_02, name: 'FENCED', request: nothing, reply: nothing },
  STOPPING: { num: 0x41_53_03, name: 'STOPPING', request: nothing, reply: nothing },
} as const

export type Probe = RequestOf<typeof livenessProgram.procedures.PROBE>
export type Pulse = ReplyOf<typeof livenessProgram.procedures.PROBE>
