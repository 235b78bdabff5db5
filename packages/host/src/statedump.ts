/** Statedumps: a process's internal state, written on SIGUSR1 to a file named as in GlusterFS. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Env, Graph } from '@ashlar/core'

/** Writes `<name>.<pid>.dump.<seconds>` into `directory` and returns its path. */
export function writeStatedump(
  env: Env,
  graph: Graph | undefined,
  options: { directory: string; name: string },
): string {
  return writeStatedumpText(env, dumpText(graph), options)
}

/** As `writeStatedump`, for a process of several graphs. */
export function writeStatedumpText(
  env: Env,
  text: string,
  options: { directory: string; name: string },
): string {
  mkdirSync(options.directory, { recursive: true, mode: 0o755 })
  const { sec, nsec } = env.clock.wall()
  const iso = new Date(sec * 1000 + nsec / 1e6).toISOString()
  const time = iso.replace('T', ' ').replace('Z', '000 +0000')
  const path = join(
    options.directory,
    `${options.name.replaceAll('/', '-').replace(/^-/, '')}.${process.pid}.dump.${sec}`,
  )
  // The name is predictable and the directory may be /tmp: never write through an existing link.
  rmSync(path, { force: true })
  const framed = `DUMP-START-TIME: ${time}\n${text}\nDUMP-END-TIME: ${time}\n`
  writeFileSync(path, framed, { mode: 0o600, flag: 'wx' })
  return path
}

export function dumpText(graph: Graph | undefined): string {
  const lines: string[] = []
  const section = (title: string, values: Readonly<Record<string, unknown>>): void => {
    lines.push('', `[${title}]`)
    for (const [key, value] of Object.entries(values)) {
      lines.push(`${key}=${typeof value === 'string' ? value : JSON.stringify(value)}`)
    }
  }
  section('memory', { ...process.memoryUsage() })
  if (graph !== undefined) {
    section(`inode table ${graph.inodes.name}`, { ...graph.inodes.status() })
    for (const { name, type, xlator } of graph.xlators())
      section(`${type}.${name}`, xlator.dump?.() ?? {})
  }
  return `${lines.join('\n')}\n`
}
