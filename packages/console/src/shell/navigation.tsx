/** The links to the pages, with the number of problems next to the overview. */

import {
  Database,
  HeartPulse,
  KeyRound,
  LayoutDashboard,
  ListChecks,
  ScrollText,
  Server,
  SlidersHorizontal,
} from 'lucide-react'
import { Link, useLocation } from 'wouter'
import { usePool } from '../api/queries.ts'
import { Status } from '../ui/status.tsx'

const LINKS = [
  { path: '/', label: 'Overview', Icon: LayoutDashboard },
  { path: '/volumes', label: 'Volumes', Icon: Database },
  { path: '/servers', label: 'Servers', Icon: Server },
  { path: '/healing', label: 'Healing', Icon: HeartPulse },
  { path: '/jobs', label: 'Jobs', Icon: ListChecks },
  { path: '/events', label: 'Events', Icon: ScrollText },
  { path: '/options', label: 'Pool options', Icon: SlidersHorizontal },
  { path: '/access', label: 'Access', Icon: KeyRound },
]

export function Navigation() {
  const [location] = useLocation()
  const { data: pool } = usePool()
  const section = location.split('/', 2).join('/')
  return (
    <nav aria-label="Pages">
      {LINKS.map(({ path, label, Icon }) => (
        <Link
          key={path}
          href={path}
          className="navigation-link mantine-focus-auto"
          data-tone="info"
          aria-current={path === section ? 'page' : undefined}
        >
          <Icon size={18} />
          {label}
          {path === '/' && pool !== undefined && pool.counts.problems > 0 && (
            <Status tone={pool.health.state}>{pool.counts.causes}</Status>
          )}
        </Link>
      ))}
    </nav>
  )
}
