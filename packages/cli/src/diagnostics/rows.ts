/** The grammar of the commands for logs, profiles and state dumps. */

import type { GrammarRow } from '../grammar.ts'

export const DIAGNOSTIC_ROWS: readonly GrammarRow[] = []
