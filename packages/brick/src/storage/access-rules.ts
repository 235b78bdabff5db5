/** The record of the newest access rules that a brick's server has known. glusterd writes and checks it. */

import * as z from 'zod/mini'
import { StateFile } from './state-file.ts'

const schema = z.object({
  volume: z.string(),
  /** A hash of the rules. The other members date the definition in which the rules took effect. */
  digest: z.string(),
  volumeVersion: z.int(),
  epoch: z.int(),
  epochId: z.string(),
  generation: z.int(),
  /** The number of revocations that were in effect without a commit. */
  uncommitted: z.int(),
})
export type AccessRulesRecord = Readonly<z.infer<typeof schema>>

export const accessRulesFile = new StateFile<AccessRulesRecord>(
  '.glusterfs/access-rules.json',
  schema,
)
