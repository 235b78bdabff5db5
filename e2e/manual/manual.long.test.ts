// Follows the manual as a new user would: installs, then runs the `console` examples page by page on one
// machine and compares their output. In an example, `…` stands for any text.
import {
  defaultAccess,
  Machine,
  machineObstacle,
  skipReason,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { blocksOf } from '../support/manual.ts'

beforeAll(defaultAccess)

const PAGES = [
  'installing',
  'volume-types',
  'healing',
  'replacing#Replace a failed disk',
  'monitoring',
  'tuning',
  'growing',
]
/** Read-only commands whose output depends on background work, such as a heal. */
const POLLED = /^(cat|ls|gluster volume (status|heal \S+ info))\b/
const PRELUDE = 'export PATH="/usr/local/sbin:$PATH" LC_ALL=C; cd /'

/** The split-brain that the healing page starts from: each brick of `pair` misses one write. */
const SPLIT_BRAIN = `
mkdir /mnt/pair
gluster --mode=script volume create pair replica 2 server1:/data/brick{1,2}/pair force
gluster volume start pair
gluster volume heal pair disable
write() { mount -t glusterfs server1:/pair /mnt/pair; echo "$1" > /mnt/pair/notes; umount /mnt/pair; }
stop() { pid=$(cat /run/gluster/vols/pair/*brick$1-pair.pid); kill $pid; tail -s 0.05 --pid=$pid -f /dev/null; }
write original
stop 1
write 'written to the second brick'
stop 2
mv /data/brick2/pair /data/brick2/unplugged
# This starts the first brick, and fails because the second one stays down.
gluster volume start pair force && exit 1
gluster --mode=script volume serve-alone pair server1:/data/brick1/pair
write 'written to the first brick'
mv /data/brick2/unplugged /data/brick2/pair
gluster volume start pair force
gluster volume heal pair enable
mount -t glusterfs server1:/pair /mnt/pair`

function examplesOf(page: string): { command: string; output: string }[] {
  return blocksOf(page, 'console')
    .flatMap(block => block.split(/^\$ /m).slice(1))
    .map(example => {
      const [command = '', ...output] = example.split('\n')
      return { command, output: output.join('\n') }
    })
}

const squeezed = (text: string): string => text.replace(/\s+/g, ' ').trim()

function patternOf(output: string): RegExp {
  const literals = output
    .split('…')
    .map(part => squeezed(part).replace(/[\\^$.*+?()[\]{}|]/g, '\\$&'))
  return new RegExp(`(^| )${literals.join('.*')}( |$)`)
}

describe.skipIf(skipReason('the manual', machineObstacle()) !== undefined)('the manual', () => {
  let machine: Machine

  beforeAll(async () => {
    machine = await Machine.start()
    const [install = ''] = blocksOf('installing', 'sh')
    await machine.script(install.replace(/^npm .*\n/gm, ''))
  })
  afterAll(() => machine?.[Symbol.asyncDispose]())

  async function check(command: string, output: string): Promise<true> {
    const { status, out, err } = await machine.run('bash', ['-c', `${PRELUDE}\n${command}`])
    const printed = squeezed(`${out}\n${err}`)
    if (output.trim() === '') expect(status, `${command}: ${printed}`).toBe(0)
    else expect(printed, command).toMatch(patternOf(output))
    return true
  }

  test.each(PAGES)('the examples of %s print what it shows', async page => {
    const examples = examplesOf(page)
    expect(examples).not.toEqual([])
    let hasSplitBrain = false
    for (const { command, output } of examples) {
      if (command.includes('/mnt/pair') && !hasSplitBrain) {
        await machine.script(`${PRELUDE}\n${SPLIT_BRAIN}`)
        hasSplitBrain = true
      }
      if (POLLED.test(command)) await until(command, WAIT_MS, () => check(command, output))
      else await check(command, output)
    }
  })
})
