/** The task of `promote`: rolls back a secondary's partly written files, through a graph of its own. */

import { type Env, type Graph, SpecialPid, type TcpAddress } from '@ashlar/core'
import { type GeoRollbackReport, rollBackSecondary } from '@ashlar/services'
import { ToolGraph } from './tool-graph.ts'

export interface GeoRollbackTask {
  readonly kind: 'rollback'
  readonly volume: string
  readonly volfileServer: TcpAddress
  readonly epoch: string
  readonly hasWorm: boolean
}

export async function rollBackVolume(
  env: Env,
  task: GeoRollbackTask,
  onProgress: () => void,
): Promise<GeoRollbackReport> {
  const tool = new ToolGraph(
    { env, volume: task.volume, volfileServers: [task.volfileServer] },
    { name: 'geo-rollback', clientPid: SpecialPid.GSYNCD, graph: 'uncached' },
  )
  try {
    await tool.start()
    return await rollBackSecondary(env, tool.graph as Graph, task, onProgress)
  } finally {
    await tool.stop()
  }
}
