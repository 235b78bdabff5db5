/** Jobs in GlusterFS's XML. */

import type { JobKindName, JobProgress, JobView } from '@ashlar/contract'
import { element, type XmlElement } from '../xml.ts'
import { failuresAndSkips, statusOf, TASK_NAMES } from './text.ts'

/** The servers and their sum. */
export function progressElements(job: JobView): XmlElement[] {
  return [
    element('nodeCount', job.servers.length),
    ...job.servers.map(server =>
      element('node', [
        element('nodeName', server.host),
        element('id', server.uuid),
        ...counters(job.kind, server),
      ]),
    ),
    element('aggregate', counters(job.kind, job)),
  ]
}

/** The `tasks` element of `volume status`. */
export function tasksElement(job: JobView | undefined): XmlElement {
  if (job === undefined) return element('tasks')
  const { code, words } = statusOf(job.kind, job.state)
  const bricks = job.bricks.map(brick => element('brick', brick))
  return element('tasks', [
    element('task', [
      element('type', TASK_NAMES[job.kind]),
      element('id', job.id),
      bricks.length === 0 ? undefined : element('params', bricks),
      element('status', code),
      element('statusStr', words),
    ]),
  ])
}

function counters(kind: JobKindName, progress: JobProgress): XmlElement[] {
  const [failures, skipped] = failuresAndSkips(kind, progress)
  const { code, words } = statusOf(kind, progress.state)
  return [
    element('files', progress.files),
    element('size', progress.bytes),
    element('lookups', progress.scanned),
    element('failures', failures),
    element('skipped', skipped),
    element('status', code),
    element('statusStr', words),
    element('runtime', Math.floor(progress.seconds).toFixed(2)),
  ]
}
