/** Survey: the reports of all servers at one time, which the inventory and placement read. */

import type { Brick, Volume } from '../../model/volume/volume.ts'
import type { Filesystem } from './capacity.ts'
import type { ServerReport } from './procedures.ts'

export interface SurveyedServer {
  readonly id: string
  readonly hostname: string
  readonly local: boolean
  readonly connected: boolean
  /** Why the server is not connected although it replies. */
  readonly refusal?: string | undefined
  readonly maintenance: boolean
  /** The bricks that the definition places on it. */
  readonly bricks: readonly { readonly volume: Volume; readonly brick: Brick }[]
  /** Its last report, however old. */
  readonly report: ServerReport | undefined
  /** The report describes the present. */
  readonly current: boolean
}

/** By server id. */
export type Survey = ReadonlyMap<string, SurveyedServer>

/** The last known file system of a brick or of registered storage. */
export function filesystemAt(
  survey: Survey,
  serverId: string,
  path: string,
): (Filesystem & { readonly isRoot: boolean }) | undefined {
  const report = survey.get(serverId)?.report
  const id = report?.directories[path]?.filesystem
  const found = report?.filesystems.find(each => each.id === id)
  return found === undefined ? undefined : { key: `${serverId}/${found.id}`, ...found }
}
