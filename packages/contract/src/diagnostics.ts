/** Requests and replies of the diagnostic commands. */

/** The name of a diagnostic command. */
export type DiagnosticCommand = 'log' | 'profile' | 'top' | 'statedump' | 'clear-locks'
