/** The jobs of all volumes, running ones first, and then the newest. */

import type { PoolJob } from '@ashlar/contract'
import { ListChecks } from 'lucide-react'
import { useJobs } from '../../api/queries.ts'
import { Pager, usePage } from '../../ui/data-table.tsx'
import { Empty } from '../../ui/empty.tsx'
import { Loaded } from '../../ui/loaded.tsx'
import { Page } from '../../ui/page.tsx'
import { Panel } from '../../ui/panel.tsx'
import { JobRow, isOpen } from './job-row.tsx'

export function JobsPage() {
  const jobs = useJobs()
  return (
    <Page
      title="Jobs"
      subtitle="Provisioning, rebalancing, snapshots, and draining or moving bricks"
    >
      <Panel flush>
        <Loaded query={jobs}>{data => <JobList jobs={data} />}</Loaded>
      </Panel>
    </Page>
  )
}

function JobList({ jobs }: { jobs: readonly PoolJob[] }) {
  const rank = (job: PoolJob) => (job.state === 'running' ? 0 : isOpen(job) ? 1 : 2)
  const { rows, paging } = usePage(
    jobs.toSorted((a, b) => rank(a) - rank(b) || (b.started ?? '').localeCompare(a.started ?? '')),
  )
  if (jobs.length === 0) {
    return (
      <Empty icon={ListChecks} title="No jobs">
        Start one from a volume’s page.
      </Empty>
    )
  }
  return (
    <>
      {rows.map(job => (
        <JobRow key={job.id} job={job} />
      ))}
      <Pager {...paging} />
    </>
  )
}
