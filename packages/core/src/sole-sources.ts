/** The query by which a server that shuts down learns from its self-heal daemon what only it has. */

/** The key in the input of an XLATOR_OP, and of the report, as JSON, in its output. */
export const SOLE_SOURCES = 'sole-sources'

/** One entry for each set with pending heals that need this server's bricks as their source. */
export type SoleSourcesReport = readonly {
  readonly volume: string
  readonly count: number
  /** Enough other bricks are up to take the data. */
  readonly canHeal: boolean
}[]
