/**
 * About the least that copies on bricks can cost on this machine: FUSE, one message to each brick, and the system calls
 * that the format on disk asks for (`../bare/`). It is no file system: it has no locks, changelog, permissions or protocol.
 */

import { spawn } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { run } from '../command.ts'
import type { Target, VolumeShape } from '../target.ts'

const ENGINE = new URL('../../../bin/engine.mjs', import.meta.url).href
const FIRST_PORT = 24_200

/** All that it can do. */
export const BARE_ROWS: readonly string[] = ['create 4 KiB', 'rename', 'unlink', 'mkdir', 'rmdir']

/** Resolves when the program is ready. It is set up as our daemons are, and ends with the mount. */
function launch(program: string, words: readonly string[]): Promise<void> {
  const script = fileURLToPath(new URL(`../bare/${program}.js`, import.meta.url))
  const child = spawn(
    process.execPath,
    ['--v8-pool-size=1', '--import', ENGINE, script, ...words],
    { detached: true, stdio: ['ignore', 'pipe', 'inherit'] },
  )
  return new Promise((resolve, reject) => {
    child.stdout.once('data', () => resolve())
    child.once('exit', code => reject(new Error(`the bare ${program} ended with ${code}`)))
  })
}

/** Each brick has everything, whatever the shape says. */
export function bare(directory: string, { bricks }: VolumeShape): Target {
  const home = `${directory}/bare`
  const mountpoint = `${home}/mnt`
  return {
    name: 'bare',
    async start() {
      mkdirSync(mountpoint, { recursive: true })
      const ports = Array.from({ length: bricks }, (_, i) => String(FIRST_PORT + i))
      await Promise.all(ports.map((port, i) => launch('brick', [`${home}/b${i + 1}`, port])))
      await launch('mount', [mountpoint, ...ports])
      return mountpoint
    },
    async stop() {
      run('umount', [mountpoint])
    },
  }
}
