/**
 * Program "Ashlar port watch": an extension by which glusterd announces a brick's return, so that its
 * clients need not poll the portmap. docs/protocol-extensions.md has the rules.
 */

import { int, nothing, struct, text } from '../codec.ts'
import { defineProgram } from '../program.ts'

export const portWatchProgram = defineProgram(
  { number: 0x41_53_48_04, version: 1, name: 'Ashlar port watch' },
  {
    /** Requests one PORT callback. It replaces the connection's earlier watch. */
    WATCH: { num: 1, name: 'WATCH', request: struct({ brick: text }), reply: struct({}) },
  },
)

/** A further procedure of the Callback program. */
export const portWatchCallbacks = {
  /** Ends the watch. The port is 0 if the watch has expired or was refused. */
  PORT: { num: 0x41_53_10, name: 'PORT', request: struct({ port: int }), reply: nothing },
} as const
