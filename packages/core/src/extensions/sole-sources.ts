/** The query by which a server that shuts down learns from its self-heal daemon what only it has. */

/** In the input of an XLATOR_OP: the milliseconds that the count may take. In its output: the report, as JSON. */
export const SOLE_SOURCES = 'sole-sources'

/** One entry for each set with pending heals that may need this server's bricks as their source. */
export type SoleSourcesReport = readonly {
  readonly volume: string
  readonly count: number
  /** False if there may be more. */
  readonly isComplete: boolean
  /** Enough other bricks are up to take the data. */
  readonly canHeal: boolean
}[]
