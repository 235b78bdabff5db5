/**
 * All operations of the API by id. glusterd derives its routes and its OpenAPI document from them,
 * and the CLI and the console their requests.
 */

import * as z from 'zod'
import { ACCESS_OPERATIONS } from './access.ts'
import { ACTIVITY_OPERATIONS } from './activity.ts'
import { ADMISSION_OPERATIONS } from './admission.ts'
import { ALERT_OPERATIONS } from './alerts.ts'
import { BRICK_OPERATIONS } from './bricks.ts'
import { CLIENT_OPERATIONS } from './clients.ts'
import { DIAGNOSTIC_OPERATIONS } from './diagnostics.ts'
import { EVENT_OPERATIONS } from './events.ts'
import { FIND_OPERATIONS } from './find.ts'
import { GEO_OPERATIONS } from './geo-replication.ts'
import { HEAL_OPERATIONS } from './heal.ts'
import { INTEGRITY_OPERATIONS } from './integrity.ts'
import { INVENTORY_OPERATIONS } from './inventory.ts'
import { JOB_OPERATIONS } from './jobs.ts'
import { MAINTENANCE_OPERATIONS } from './maintenance.ts'
import { METRIC_OPERATIONS } from './metrics.ts'
import type { PathParameter } from './paths.ts'
import { POOL_OPERATIONS } from './pool.ts'
import { PROTECTION_OPERATIONS } from './protection.ts'
import { PROVISIONING_OPERATIONS } from './provisioning.ts'
import { QUOTA_OPERATIONS } from './quota.ts'
import { REPORT_OPERATIONS } from './report.ts'
import { SHARE_OPERATIONS } from './shares.ts'
import { SNAPSHOT_OPERATIONS } from './snapshots.ts'
import { SERVER_OPERATIONS, STATUS_OPERATIONS } from './status.ts'
import { OPTION_OPERATIONS, VOLUME_OPERATIONS } from './volume.ts'

export const OPERATIONS = {
  ...SERVER_OPERATIONS,
  ...POOL_OPERATIONS,
  ...MAINTENANCE_OPERATIONS,
  ...VOLUME_OPERATIONS,
  ...PROTECTION_OPERATIONS,
  ...STATUS_OPERATIONS,
  ...BRICK_OPERATIONS,
  ...HEAL_OPERATIONS,
  ...INTEGRITY_OPERATIONS,
  ...OPTION_OPERATIONS,
  ...QUOTA_OPERATIONS,
  ...SNAPSHOT_OPERATIONS,
  ...GEO_OPERATIONS,
  ...SHARE_OPERATIONS,
  ...FIND_OPERATIONS,
  ...JOB_OPERATIONS,
  ...EVENT_OPERATIONS,
  ...ALERT_OPERATIONS,
  ...METRIC_OPERATIONS,
  ...DIAGNOSTIC_OPERATIONS,
  ...ACTIVITY_OPERATIONS,
  ...REPORT_OPERATIONS,
  ...ACCESS_OPERATIONS,
  ...ADMISSION_OPERATIONS,
  ...CLIENT_OPERATIONS,
  ...INVENTORY_OPERATIONS,
  ...PROVISIONING_OPERATIONS,
}

export type OperationId = keyof typeof OPERATIONS

type Declared<Id extends OperationId> = (typeof OPERATIONS)[Id]
type PathValues<Id extends OperationId> = Readonly<
  Record<PathParameter<Declared<Id>['path']>, string>
>
type Optional<T> = { readonly [Key in keyof T]?: T[Key] | undefined }

/** What a caller sends: the parameters of the path, and `query` and `body` if the operation has them. */
export type OperationRequest<Id extends OperationId> = PathValues<Id> &
  (Declared<Id> extends { query: infer Query }
    ? { readonly query?: Optional<z.output<Query>> }
    : unknown) &
  (Declared<Id> extends { body: infer Body } ? { readonly body: z.input<Body> } : unknown)

/** The arguments of a call after the id. A request without required members can be left out. */
export type OperationArguments<Id extends OperationId> =
  object extends OperationRequest<Id>
    ? [request?: OperationRequest<Id>]
    : [request: OperationRequest<Id>]

/** What a handler receives: the request, validated and with its defaults. */
export type OperationInput<Id extends OperationId> = PathValues<Id> &
  (Declared<Id> extends { query: infer Query } ? { readonly query: z.output<Query> } : unknown) &
  (Declared<Id> extends { body: infer Body } ? { readonly body: z.output<Body> } : unknown)

export type OperationReply<Id extends OperationId> =
  Declared<Id> extends { reply: infer Reply } ? z.output<Reply> : unknown
