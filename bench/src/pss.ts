/** A process's proportional set size, which counts a shared page once among its users. */

import { readFileSync } from 'node:fs'

export function pssMebibytes(pid: number): number {
  const rollup = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8')
  return Number(/^Pss:\s+(\d+)/m.exec(rollup)?.[1]) / 1024
}
