/** A uPlot chart over time, which follows its container's width and the colour scheme. */

import { Group, Text, useComputedColorScheme } from '@mantine/core'
import { useElementSize } from '@mantine/hooks'
import { useEffect, useRef, useState } from 'react'
import uPlot from 'uplot'
import 'uplot/dist/uPlot.min.css'
import { type ChartSpec, chartOptions } from './chart-options.ts'

const HEIGHT = 170

interface TimeChartProps {
  /** A constant: a new object rebuilds the chart. */
  readonly spec: ChartSpec
  readonly times: number[]
  /** One column for each series of `spec`. */
  readonly values: (number | null)[][]
}

export function TimeChart({ spec, times, values }: TimeChartProps) {
  const { ref, width } = useElementSize<HTMLDivElement>()
  const [container, setContainer] = useState<HTMLDivElement | null>(null)
  const [cursor, setCursor] = useState<number>()
  const dark = useComputedColorScheme() === 'dark'
  const plot = useRef<uPlot>(null)

  useEffect(() => {
    if (container === null || width === 0) return undefined
    const options = { ...chartOptions(spec, dark, setCursor), width, height: HEIGHT }
    const chart = new uPlot(options, [[], ...spec.series.map(() => [])], container)
    plot.current = chart
    return () => {
      plot.current = null
      chart.destroy()
    }
  }, [container, spec, dark, width])
  useEffect(() => plot.current?.setData([times, ...values]))

  return (
    <div ref={ref} style={{ minWidth: 0 }}>
      <Group justify="space-between" gap="xs" mb={4}>
        <Text fw={560}>{spec.title}</Text>
        <Group gap="sm" fz="xs">
          {spec.series.map(({ label, color }, index) => {
            const column = values[index] ?? []
            const value = cursor === undefined ? column.findLast(v => v !== null) : column[cursor]
            return (
              <Group key={label} gap={5}>
                <span className="dot" style={{ background: color }} />
                <Text span inherit c="dimmed">
                  {label}
                </Text>
                {typeof value === 'number' ? spec.format(value) : '–'}
              </Group>
            )
          })}
        </Group>
      </Group>
      <div
        ref={setContainer}
        role="img"
        aria-label={`${spec.title} chart`}
        style={{ height: HEIGHT }}
      />
    </div>
  )
}
