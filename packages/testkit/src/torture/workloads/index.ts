/** The workloads, by the name of their directory. */

import type { Client } from '../client.ts'
import type { Facts } from '../history.ts'
import { register, sqlite } from './counters.ts'
import { appends, archive, blocks, drafts, saves } from './files.ts'
import { tree } from './tree.ts'
import type { Workload } from './workload.ts'

export const WORKLOADS: Readonly<Record<string, Workload>> = {
  blocks,
  appends,
  saves,
  register,
  sqlite,
  tree,
  archive,
  drafts,
}

export async function observeAll(client: Client, root: string): Promise<Facts> {
  const facts: Facts = {}
  for (const workload of Object.values(WORKLOADS))
    Object.assign(facts, await workload.observe(client, root))
  return facts
}
