/** Runs the diagnostic procedures on this server's bricks and daemons. */

import type { AgentDeps } from '../agent.ts'
import type { Handlers } from '../pool/transport/procedures.ts'
import type { DiagnosticProcedure } from './procedures.ts'

export function diagnosticHandlers(_deps: AgentDeps): Handlers<DiagnosticProcedure> {
  return {}
}
