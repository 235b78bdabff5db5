/** Live charts of throughput, operations and capacity, for a volume or the whole pool. */

import { sizeText } from '@ashlar/contract'
import { SegmentedControl, SimpleGrid, Stack } from '@mantine/core'
import { memo, useState } from 'react'
import { useHistory } from '../api/queries.ts'
import { formatNumber, formatRate } from '../format.ts'
import { Loaded } from '../ui/loaded.tsx'
import { Warnings } from '../ui/notice.tsx'
import { Panel } from '../ui/panel.tsx'
import type { ChartSpec } from './chart-options.ts'
import { TimeChart } from './time-chart.tsx'

const THROUGHPUT: ChartSpec = {
  title: 'Throughput',
  series: [
    { label: 'Read', color: '#15aabf' },
    { label: 'Write', color: '#5c7cfa' },
  ],
  format: formatRate,
  floor: 2 ** 20,
  binary: true,
}
const OPERATIONS: ChartSpec = {
  title: 'Operations',
  series: [{ label: 'Fops', color: '#9775fa' }],
  format: value => `${formatNumber(value)}/s`,
  floor: 10,
}
const CAPACITY: ChartSpec = {
  title: 'Disk space',
  series: [
    { label: 'Used', color: '#5c7cfa' },
    { label: 'Total', color: '#8a93a6', dashed: true },
  ],
  format: sizeText,
  floor: 2 ** 20,
  binary: true,
}
const RANGES = [5, 15, 30].map(minutes => ({ label: `${minutes} min`, value: `${minutes * 60}` }))

/** Memoized: its pages render every second, and each render redraws the charts. */
export const ActivityPanel = memo(function ActivityPanel({ volume }: { volume?: string }) {
  const [seconds, setSeconds] = useState('300')
  const history = useHistory(volume, Number(seconds))
  return (
    <Panel
      title="Activity"
      description="Rates are summed over the bricks: a write to three replicas counts three times. Used space includes everything on their disks."
      actions={
        <SegmentedControl
          size="xs"
          aria-label="Time range"
          data={RANGES}
          value={seconds}
          onChange={setSeconds}
        />
      }
    >
      <Loaded query={history}>
        {({ times, ...data }) => (
          <Stack>
            <SimpleGrid cols={{ base: 1, lg: 3 }} spacing="xl">
              <TimeChart
                spec={THROUGHPUT}
                times={times}
                values={[data.readBytesPerSecond, data.writeBytesPerSecond]}
              />
              <TimeChart spec={OPERATIONS} times={times} values={[data.fopsPerSecond]} />
              <TimeChart spec={CAPACITY} times={times} values={[data.usedBytes, data.totalBytes]} />
            </SimpleGrid>
            <Warnings of={data.warnings} />
          </Stack>
        )}
      </Loaded>
    </Panel>
  )
})
