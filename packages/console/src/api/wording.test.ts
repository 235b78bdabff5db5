import { expect, test } from 'vitest'
import { reworded } from './wording.ts'

const LABELS = new Map([
  ['path', 'Directory'],
  ['to', 'Recipients'],
  ['force', 'Force'],
  ['acceptDataLoss', 'Accept data loss'],
])

test.each([
  [
    "Invalid path: 'w' must begin with /.",
    "Directory: 'w' must begin with /.",
    "'w' must begin with /.",
  ],
  [
    "Invalid to: it must have at least 1 item. Invalid path: 'w' must begin with /.",
    "Recipients must have at least 1 item. Directory: 'w' must begin with /.",
    "A value must have at least 1 item. 'w' must begin with /.",
  ],
  [
    "It is a mount point. Or use 'force' at the end of the command if you want to override this behavior.",
    'It is a mount point. Or select “Force” if you want to override this behavior.',
    'It is a mount point.',
  ],
  ['Start the brick, or use force.', 'Start the brick, or select “Force”.', 'Start the brick.'],
  [
    'It is down. Use force to activate the others.',
    'It is down. Select “Force” to activate the others.',
    'It is down.',
  ],
  [
    'Try again. To go on and lose that data, add --accept-data-loss.',
    'Try again. To go on and lose that data, select “Accept data loss”.',
    'Try again.',
  ],
])('%s names only the controls that the form has', (message, withControls, without) => {
  expect([reworded(message, LABELS), reworded(message)]).toEqual([withControls, without])
})

test.each([
  [
    'Failed to get trusted.gfid attribute on path /a. b. Reason : No such file or directory',
    'The volume has no directory /a. b.',
  ],
  ["Run 'gluster volume start gv0 force'.", "Run 'gluster volume start gv0 force'."],
  ["use 'force' option as migration has failed", 'The drain has failed.'],
])('%s reads %s', (message, words) => {
  expect(reworded(message, LABELS)).toBe(words)
})
