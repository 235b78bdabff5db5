/** The pool procedures behind the diagnostic commands. */

export const DIAGNOSTIC_PROCEDURES = {} as const

export type DiagnosticProcedure = keyof typeof DIAGNOSTIC_PROCEDURES
