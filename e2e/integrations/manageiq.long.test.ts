/** The ManageIQ provider, run by the system's Ruby against a live pool. */

import { execFileSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'
import {
  defaultAccess,
  poolSkipReason,
  programObstacle,
  skipReason,
  TestPool,
  until,
  WAIT_MS,
} from '@ashlar/testkit'
import { beforeAll, describe, expect, test } from 'vitest'
import { EVENT_NAMES, occurrence } from '../../packages/glusterd/src/features/events/catalog.ts'

beforeAll(defaultAccess)

const GEM = fileURLToPath(new URL('../../integrations/manageiq', import.meta.url))
const PASSED = /\b[1-9]\d* runs, \d+ assertions, 0 failures, 0 errors, 0 skips/
const skip = poolSkipReason() ?? skipReason('the ManageIQ provider', programObstacle('ruby'))
const ruby = (...words: string[]) => execFileSync('ruby', words, { cwd: GEM, encoding: 'utf8' })

describe.skipIf(skip !== undefined)('the ManageIQ provider', () => {
  test('compiles, and has a gemspec and settings that load', () => {
    const script = `
      Dir["{app,lib}/**/*.rb"].each { |file| RubyVM::InstructionSequence.compile_file(file) }
      YAML.load_file("config/settings.yml").fetch(:workers)
      puts Gem::Specification.load(Dir["*.gemspec"].first).files`
    const files = ruby('-ryaml', '-e', script)
    expect(files).toContain('lib/manageiq/providers/ashlar/engine.rb')
    expect(files).toContain('ASHLAR.class/_missing.yaml')
  })

  test('files no warning or critical event as a detail', () => {
    const script = `puts YAML.load_file("config/settings.yml").dig(:ems, :ems_ashlar, :event_handling, :event_groups).to_json`
    const groups = Object.values<Record<string, string[]>>(
      JSON.parse(ruby('-ryaml', '-rjson', '-e', script)),
    )
    const at = (...levels: string[]) =>
      groups.flatMap(group => levels.flatMap(level => group[level] ?? []))
    const having = (severity: string) =>
      EVENT_NAMES.filter(name => occurrence(name, undefined, {}).severity === severity)
    expect(at('critical')).toEqual(expect.arrayContaining(having('critical')))
    expect(at('critical', 'warning')).toEqual(expect.arrayContaining(having('warning')))
    expect(EVENT_NAMES).toEqual(expect.arrayContaining(at('critical', 'warning', 'detail')))
  })

  test.each([
    ['never returns a partial inventory', 'listing'],
    ['reads the options of a creation and of an edit', 'volume_options'],
    ['leaves a volume running if its deletion fails', 'deletion'],
    ['falls back to other servers, and never repeats a change', 'fallback'],
    ['resumes its events, also with a new token', 'events'],
  ])('%s', (_title, name) => {
    expect(ruby(`test/${name}_test.rb`)).toMatch(PASSED)
  })

  test('maps, changes and follows a pool, also with a server down', {
    timeout: 300_000,
  }, async () => {
    await using pool = await TestPool.create()
    await pool.form(3)
    const [one, two] = [pool.server(1), pool.server(2)]
    await one.sh(`gluster api enable
      for n in 1 2 3; do gluster storage add server$n:/data force; done
      gluster volume provision gv0 replicate 64MB`)
    const token = async (role: string) =>
      (await one.gluster(`api token create ${role} ${role}`)).trim().split('\n').pop()
    const { authorityFile } = await two.get<{ authorityFile: string }>('/api')
    const variables = `ASHLAR_HOST=server1 ASHLAR_AUTHORITY=${authorityFile} \
      ASHLAR_TOKEN=${await token('admin')} ASHLAR_READ_ONLY_TOKEN=${await token('read-only')}`
    const run = (name: string) =>
      two.sh(`${variables} ruby ${GEM}/test/${name}_test.rb 2>&1 || true`)
    expect(await run('live_pool')).toMatch(PASSED)
    expect(await run('live_models')).toMatch(PASSED)

    await one.stopGlusterd('KILL')
    await two.settled(2, 3)
    // The provider may fall back to either server, and each has its own cached inventory.
    for (const server of [two, pool.server(3)]) {
      await until('the inventory shows the outage', WAIT_MS, async () =>
        JSON.stringify(await server.get('/inventory/servers')).includes('SERVER_DOWN'),
      )
    }
    expect(await run('server_down')).toMatch(PASSED)
  })
})
