/** The pool at a glance: what is wrong and what to do, its figures, and recent activity. */

import type { InventoryPool } from '@ashlar/contract'
import { Button } from '@mantine/core'
import { Link } from 'wouter'
import { useEvents, useJobs, usePool } from '../../api/queries.ts'
import { ActivityPanel } from '../../charts/activity-panel.tsx'
import { formatNumber } from '../../format.ts'
import { Loaded } from '../../ui/loaded.tsx'
import { Page } from '../../ui/page.tsx'
import { Panel } from '../../ui/panel.tsx'
import { BricksStat, RawSpaceStat } from '../../ui/pool-stats.tsx'
import { ProblemsPanel } from '../../ui/problems-panel.tsx'
import { Stat, Stats } from '../../ui/stat.tsx'
import { HealthStatus, Status } from '../../ui/status.tsx'
import { EventTable } from '../events/event-table.tsx'
import { JobRow } from '../jobs/job-row.tsx'
import { ProtectionNotice } from '../protection/protection-status.tsx'
import { CreateVolumeButton } from '../volumes/create-volume-button.tsx'
import { FirstSteps } from './first-steps.tsx'

const RECENT_EVENTS = 6
const RUNNING_JOBS_MAX = 5

export function OverviewPage() {
  const pool = usePool()
  return (
    <Page
      title="Overview"
      badge={pool.data && <HealthStatus state={pool.data.health.state} />}
      subtitle="Health, capacity and activity of the pool"
      actions={<CreateVolumeButton />}
    >
      <Loaded query={pool}>
        {data => (
          <>
            <Problems pool={data} />
            {data.counts.volumes === 0 && <FirstSteps pool={data} />}
            <Figures pool={data} />
          </>
        )}
      </Loaded>
      <RunningJobs />
      <ActivityPanel />
      <RecentEvents />
    </Page>
  )
}

function Problems({ pool: { health, counts } }: { pool: InventoryPool }) {
  const { problems } = health
  if (problems.length > 0)
    return (
      <ProblemsPanel
        problems={problems}
        total={counts.causes}
        partial={problems.length < counts.problems}
      />
    )
  return counts.volumes > 0 && <ProtectionNotice />
}

function Figures({ pool: { counts, capacity } }: { pool: InventoryPool }) {
  const serversDown = counts.servers - counts.serversConnected
  const unhealthy = counts.volumes - counts.volumesHealthy
  return (
    <Stats>
      <Stat label="Servers" value={formatNumber(counts.servers)}>
        {serversDown > 0 ? (
          <Status tone="critical">{serversDown} down</Status>
        ) : (
          `${counts.serversConnected} connected`
        )}
      </Stat>
      <Stat label="Volumes" value={formatNumber(counts.volumes)}>
        {counts.volumesStarted} started{unhealthy > 0 && `, ${unhealthy} with problems`}
      </Stat>
      <BricksStat counts={counts} />
      <RawSpaceStat capacity={capacity} />
    </Stats>
  )
}

function RunningJobs() {
  const running = useJobs().data?.filter(job => job.state === 'running') ?? []
  if (running.length === 0) return null
  return (
    <Panel flush title="Jobs in progress" actions={<More href="/jobs">All jobs</More>}>
      {running.slice(0, RUNNING_JOBS_MAX).map(job => (
        <JobRow key={job.id} job={job} />
      ))}
    </Panel>
  )
}

function RecentEvents() {
  const events = useEvents(undefined, RECENT_EVENTS)
  return (
    <Panel flush title="Recent events" actions={<More href="/events">All events</More>}>
      <Loaded query={events}>{page => <EventTable events={page.events} />}</Loaded>
    </Panel>
  )
}

function More({ href, children }: { href: string; children: string }) {
  return (
    <Button component={Link} href={href} variant="default" size="xs">
      {children}
    </Button>
  )
}
