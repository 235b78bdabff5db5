// Wrong command lines, given to both kinds of `gluster`: the same words come back, on the same of the
// two outputs, with the same exit status. What differs on purpose is in docs/differences.md.
import { readFileSync } from 'node:fs'
import { Machine } from '@ashlar/testkit'
import { describe, expect, test } from 'vitest'
import { type Kind, obstacle, PROGRAMS } from './servers.ts'

/** Hundreds of programs start in turn, beside other tests. The limit of each line detects a hang. */
const ALL_MS_MAX = 1_200_000
const LINE_SECONDS_MAX = 30
const MARK = '=== '

/** What each line says and how it ends: standard error with `! ` in front. */
async function answers(kind: Kind, file = 'command-lines.txt'): Promise<Map<string, string>> {
  const lines = readFileSync(new URL(`fixtures/${file}`, import.meta.url), 'utf8')
    .split('\n')
    .filter(line => line !== '' && !line.startsWith('#'))
  await using machine = await Machine.start()
  const gluster = `${PROGRAMS[kind]}/gluster --mode=script`
  const b = (...names: readonly string[]): string =>
    names.map(name => `server1:/data/${name}`).join(' ')
  await machine.script(`
mkdir -p /run/gluster /var/lib/glusterd
${PROGRAMS[kind]}/glusterd -p /run/glusterd.pid
${gluster} volume create v ${b('v1', 'v2')} force
${gluster} volume create r replica 3 ${b('r1', 'r2', 'r3')} force`)
  // The lines are read from a file: together they are longer than a command line may be.
  const out = await machine.script(
    `set -f
while IFS= read -r line; do
  case "$line" in ''|'#'*) continue ;; esac
  status=0
  timeout ${LINE_SECONDS_MAX} ${gluster} $line >/run/out 2>/run/err </dev/null || status=$?
  echo "${MARK}$line"; cat /run/out; sed 's/^/! /' /run/err; echo "status $status"
done < interop/fixtures/${file}`,
    { timeoutMs: ALL_MS_MAX },
  )
  const said = out.split(MARK).slice(1)
  expect(said).toHaveLength(lines.length)
  return new Map(lines.map((line, i) => [line, plain(said[i] as string)]))
}

/** Without UUIDs, the highest op-version, and what only Ashlar has: notices, options and actions. */
function plain(text: string): string {
  return text
    .replace('Did you mean disperse.undo-log?', 'Did you mean disperse.eager-lock?')
    .replace(/(?<=Did you mean auth\.)(allow or \.\.\.)?credentials/, 'allow or ...reject')
    .replace('{start [force]|pause|abort|status|commit [force]}', '{commit force}')
    .replace(/(?<=max-op-version +|Max supported op version is )\d+/g, 'MAX')
    .replace(/^! (volume set: notice|Warning: RDMA).*\n/gm, '')
    .replace(/[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}/g, 'UUID')
}

describe.skipIf(obstacle !== undefined)('wrong command lines', () => {
  test(
    'get the same error messages',
    async () => {
      const [ours, theirs] = await Promise.all([answers('ours'), answers('glusterfs')])
      for (const line of theirs.keys()) expect.soft(ours.get(line)).toBe(theirs.get(line))
    },
    ALL_MS_MAX,
  )

  test("get Ashlar's own results where it differs on purpose", async () => {
    const results = [...(await answers('ours', 'own-command-lines.txt')).values()]
    await expect(results.join('\n')).toMatchFileSnapshot('fixtures/own-command-lines.out')
  })
})
