/** The result of one check of `ashlar doctor`. */

export interface Finding {
  readonly check: string
  /** A warning limits what works; a failure prevents serving or mounting, or endangers data. */
  readonly level: 'ok' | 'warning' | 'failure'
  readonly message: string
  /** Present unless the level is `ok`. */
  readonly fix?: string
}

export function ok(check: string, message: string): Finding {
  return { check, level: 'ok', message }
}

export function warning(check: string, message: string, fix: string): Finding {
  return { check, level: 'warning', message, fix }
}

export function failure(check: string, message: string, fix: string): Finding {
  return { check, level: 'failure', message, fix }
}
