/** The look of the charts, as uPlot's options. */

import type uPlot from 'uplot'

export interface ChartSpec {
  readonly title: string
  readonly series: readonly { label: string; color: string; dashed?: boolean }[]
  readonly format: (value: number) => string
  /** The top of the axis while all values are lower. */
  readonly floor: number
  /** Ticks fall on powers of two. */
  readonly binary?: boolean
}

const FONT = "11px 'Inter Variable', sans-serif"
const POWERS_OF_TWO = Array.from({ length: 64 }, (_, n) => 2 ** n)
const CLOCK = new Intl.DateTimeFormat(undefined, { timeStyle: 'short', hourCycle: 'h23' })

export function chartOptions(
  spec: ChartSpec,
  dark: boolean,
  onCursor: (index: number | undefined) => void,
): Omit<uPlot.Options, 'width' | 'height'> {
  const axis = { font: FONT, stroke: dark ? '#9aa3b5' : '#5a6478', ticks: { show: false } }
  return {
    legend: { show: false },
    padding: [10, 14, 0, 0],
    cursor: { y: false, drag: { x: false }, sync: { key: 'history' } },
    hooks: { setCursor: [chart => onCursor(chart.cursor.idx ?? undefined)] },
    scales: { y: { range: (_chart, _min, max) => [0, Math.max(spec.floor, max * 1.1)] } },
    axes: [
      {
        ...axis,
        size: 26,
        space: 60,
        grid: { show: false },
        incrs: [60, 120, 300, 600, 900],
        values: (_chart, ticks) => ticks.map(seconds => CLOCK.format(seconds * 1000)),
      },
      {
        ...axis,
        size: 74,
        space: 28,
        grid: { stroke: dark ? '#272d3c' : '#eceef4', width: 1 },
        ...(spec.binary && { incrs: POWERS_OF_TWO }),
        values: (_chart, ticks) => ticks.map(spec.format),
      },
    ],
    series: [
      {},
      ...spec.series.map(({ color, dashed }) => ({
        stroke: color,
        width: 1.5,
        points: { show: false },
        ...(dashed ? { dash: [4, 4] } : { fill: `${color}22` }),
      })),
    ],
  }
}
