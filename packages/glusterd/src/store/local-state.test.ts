/** State files of GlusterFS 10.3, as they are and as editors and crashes leave them. */

import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { gunzipSync } from 'node:zlib'
import { offlineNetwork, silentLog, systemClock, systemRandom } from '@ashlar/core'
import { afterEach, describe, expect, it } from 'vitest'
import { mergeCensus } from '../pool/takeover-merge.ts'
import { changed, type Volume } from '../model/volume/volume.ts'
import { withVolume } from '../model/definition/definition.ts'
import { readIdentity, readLayout } from './layout-reader.ts'
import { createLayout } from './layout-writer.ts'
import { LocalState } from './local-state.ts'
import { deserialize, serialize } from './records.ts'

const RECORDED = JSON.parse(
  gunzipSync(
    readFileSync(new URL('../../fixtures/glusterd-state.json.gz', import.meta.url)),
  ).toString(),
) as Record<string, string>
const env = { clock: systemClock, random: systemRandom(), network: offlineNetwork, log: silentLog }
const directories: string[] = []
afterEach(() => directories.splice(0).forEach(each => rmSync(each, { recursive: true })))

/** One recorded server, with only the volume rep3. */
function recorded(server = 'server1', edit = (text: string) => text) {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-state-'))
  directories.push(directory)
  createLayout(directory)
  for (const [path, text] of Object.entries(RECORDED)) {
    if (!path.startsWith(`${server}/`) || /vols\/(?!rep3\/)/.test(path)) continue
    const file = join(directory, path.slice(server.length))
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, edit(text))
  }
  return directory
}

function read(directory: string) {
  const identity = readIdentity(directory)
  return { uuid: identity.uuid, ...serialize(readLayout(directory, identity.opVersion, silentLog)) }
}

describe('state files', () => {
  it('are read the same with a byte order mark and CRLF line ends', () => {
    expect(read(recorded('server1', text => `\uFEFF${text.replaceAll('\n', '\r\n')}`))).toEqual(
      read(recorded()),
    )
  })

  it.each(['glusterd.info', 'vols/rep3/info', 'vols/rep3/bricks/', 'peers/', 'options'])(
    '%s is refused by name when it is truncated at any byte',
    name => {
      const directory = recorded()
      const last = name.endsWith('/') ? (readdirSync(join(directory, name))[0] as string) : ''
      const file = join(directory, name, last)
      const text = readFileSync(file, 'utf8')
      // A brick file is complete after its brick-id; glusterd derives the remaining lines itself.
      const needed = /^[^]*brick-id=.*\n/.exec(text)?.[0].length ?? text.length
      for (let length = 0; length < needed; length++) {
        writeFileSync(file, text.slice(0, length))
        expect(() => read(directory), `${length} bytes`).toThrow(file)
      }
    },
  )

  it('are refused when the server has volumes but no UUID', () => {
    const directory = recorded()
    rmSync(join(directory, 'glusterd.info'))
    expect(() => new LocalState(directory, env)).toThrow('glusterd.info has no UUID')
  })

  it('survive serialization', () => {
    const { uuid: _, ...serialized } = read(recorded())
    expect(serialize(deserialize(serialized))).toEqual(serialized)
    const records = {
      ...serialized.records,
      'vols/../x': serialized.records['vols/rep3'] as string,
    }
    expect(() => deserialize({ generation: 0, records })).toThrow('vols/../x')
  })
})

describe('a commit', () => {
  const noted = (state: LocalState, epoch = state.epoch) => {
    const volume = state.volume('rep3') as Volume
    const options = new Map(volume.options).set('user.note', 'new')
    return { definition: withVolume(state.definition, changed(volume, { options })), epoch }
  }

  it('changes nothing if the copy cannot be written', () => {
    const directory = recorded()
    const state = new LocalState(directory, env)
    const before = read(directory)
    rmSync(join(directory, 'pool'), { recursive: true })
    expect(() => state.commit(noted(state))).toThrow('state.json cannot be written')
    expect(state.volume('rep3')?.options.get('user.note')).not.toBe('new')
    expect(read(directory)).toEqual(before)
  })

  it('survives a restart before the layout is written, and then leaves only the layout', () => {
    const directory = recorded()
    const state = new LocalState(directory, env)
    state.copyFile.write(noted(state))
    expect(new LocalState(directory, env).volume('rep3')?.options.get('user.note')).toBe('new')
    expect(readFileSync(join(directory, 'vols/rep3/info'), 'utf8')).toContain('user.note=new\n')
    expect(readdirSync(join(directory, 'pool'))).toEqual([])
  })

  it.each([
    ['a section', new Map([['note', '1']]), null],
    ['the value of a quota limit', new Map(), { hard: 5, softPercent: null }],
  ])('keeps the copy of a single server while it has %s', (_, sections, limit) => {
    const directory = recorded()
    const state = new LocalState(directory, env)
    const plain = state.definition
    const limits = [
      { gfid: '00000000-0000-0000-0000-000000000001', kind: 'bytes' as const, serial: 1, limit },
    ]
    const volume = { ...(state.volume('rep3') as Volume), quota: { version: 1, limits } }
    const definition = withVolume({ ...plain, sections }, volume)
    state.commit({ definition, epoch: undefined })
    state.flush(Infinity)
    expect(serialize(new LocalState(directory, env).definition)).toEqual(serialize(definition))
    state.commit({ definition: plain, epoch: undefined })
    state.flush(Infinity)
    expect(readdirSync(join(directory, 'pool'))).toEqual([])
  })

  it("in a pool rewrites a damaged layout, but not GlusterFS's later changes", () => {
    const directory = recorded()
    const state = new LocalState(directory, env)
    const etcd = { kind: 'external' as const, endpoints: ['http://127.0.0.1:1'] }
    state.commit(noted(state, { number: 1, id: 'ab', ancestors: [], etcd }))
    const info = join(directory, 'vols/rep3/info')
    const text = readFileSync(info, 'utf8')
    writeFileSync(info, '')
    expect(new LocalState(directory, env).epoch?.id).toBe('ab')
    expect(readFileSync(info, 'utf8')).toBe(text)
    writeFileSync(info, text.replace(/^version=.*/m, 'version=999'))
    expect(() => new LocalState(directory, env)).toThrow(
      /GlusterFS has changed it.*discards.*snapshots/,
    )
  })
})

describe('a change of a wide volume', () => {
  /** Each slice is over after one file, and the test runs the next one. */
  function wide() {
    const directory = recorded()
    let [now, next] = [0, undefined]
    const after = (_, run) => ((next = run), { cancel: () => (next = undefined) })
    const state = new LocalState(directory, {
      ...env,
      clock: { monotonic: () => (now += 100), after },
    })
    const change = changes => {
      const volume = changed(state.volume('rep3'), changes)
      state.commit({ definition: withVolume(state.definition, volume), epoch: undefined })
    }
    const run = (slices = Infinity) => {
      for (let n = 0; n < slices && next !== undefined; n++) next()
    }
    const [first] = state.volume('rep3').bricks
    const bricks = Array.from({ length: 15 }, (_, n) => ({
      ...first,
      path: `/b${n}`,
      id: `rep3-client-${n}`,
    }))
    change({ bricks })
    run()
    const files = join(directory, 'vols/rep3')
    return {
      ...{ directory, files, state, bricks, change, run },
      allow: value =>
        change({ options: new Map(state.volume('rep3').options).set('auth.allow', value) }),
      filesWith: value =>
        readdirSync(files).filter(
          name =>
            /\.b\d+\.vol$/.test(name) && readFileSync(join(files, name), 'utf8').includes(value),
        ).length,
    }
  }

  it('is served immediately, and written in slices', async () => {
    const { directory, state, bricks, allow, run, filesWith } = wide()
    allow('first.example')
    expect(state.volfile('rep3', `rep3.${bricks[0].hostname}.b14.vol`)).toContain('first.example')
    const written = state.layoutWritten().then(() => filesWith('first.example'))
    run(20)
    expect(await Promise.resolve(filesWith('first.example'))).toBe(5)
    run()
    expect(await written).toBe(15)
    expect(readdirSync(join(directory, 'pool'))).toEqual([])
  })

  it.each([0, 20, 40])('survives a crash %i slices after it has overtaken another', slices => {
    const { directory, allow, run, filesWith } = wide()
    allow('first.example')
    run(18)
    allow('second.example')
    run(slices)
    expect(filesWith('second.example')).toBeLessThan(15)
    expect(new LocalState(directory, env).volume('rep3').options.get('auth.allow')).toBe(
      'second.example',
    )
    expect(filesWith('second.example')).toBe(15)
  })

  it('reports a failure of a later slice, and resumes', async () => {
    const { files, state, allow, run, filesWith } = wide()
    allow('first.example')
    const written = state.layoutWritten()
    rmSync(join(files, 'bricks'), { recursive: true })
    run()
    await written
    expect(state.saveFailure).toContain('cannot be written')
    state.flush()
    run()
    expect([state.saveFailure, filesWith('first.example')]).toEqual([undefined, 15])
  })

  it('is announced if it affects only the last brick', () => {
    const { state, bricks, change } = wide()
    const announced = []
    state.on('volfiles', names => announced.push(names))
    change({})
    change({ bricks: bricks.with(-1, { ...bricks.at(-1), path: '/moved' }) })
    expect(announced).toEqual([['rep3']])
  })
})

describe('the definitions of a GlusterFS pool', () => {
  const entry = (name: string, edit?: (text: string) => string) => {
    const { uuid, ...serialized } = read(recorded(name, edit))
    return { uuid: uuid as string, name, fingerprint: name, definition: deserialize(serialized) }
  }

  it('merge to the highest version of each volume', () => {
    const newer = entry('server3', text => text.replace(/^version=.*/m, 'version=99'))
    const merged = mergeCensus([entry('server1'), entry('server2'), newer])
    expect(merged.volumes.get('rep3')?.version).toBe(99)
    expect([...merged.peers.values()].map(peer => peer.fingerprint as string).toSorted()).toEqual([
      'server1',
      'server2',
      'server3',
    ])
  })

  const plus = (lines: string) => (text: string) => text.replace(/^brick-0=/m, `${lines}\n$&`)
  const merge = (one?: (text: string) => string, other?: (text: string) => string) =>
    mergeCensus([entry('server1', one), entry('server2', other)])

  it.each([
    ['stripe_count=1', ''],
    ['stripe_count=0', 'stripe_count=1'],
    ['op-version=30712\nclient-op-version=30712', ''],
    ['snap_plugin=\ncaps=15\nfeatures.ctr-enabled=on\nnfs.export-volumes=off', ''],
    ['performance.quick-read=off', 'performance.quick-read=disable'],
    ['performance.write-behind-window-size=1MB', 'performance.write-behind-window-size=1024KB'],
    ['network.frame-timeout=30min\nperformance.write-behind=on', ''],
    ['auth.allow=a,b', 'auth.allow=b,a'],
    ['slave1=x', 'secondary1=x'],
  ])('merge although one has %j, and the other %j', (one, other) => {
    expect(merge(plus(one), plus(other)).volumes.has('rep3')).toBe(true)
  })

  it.each([
    ['auth.allow=a', '', "auth.allow is 'a' on server1 and absent on server2"],
    ['performance.write-behind=off', '', 'performance.write-behind is'],
    [
      'performance.write-behind-window-size=1MB',
      'performance.write-behind-window-size=2MB',
      "and '2MB' on server2",
    ],
    ['status=2', '', "status is '2' on server1"],
    ['password=hidden', '', 'info, password differs. Stop'],
  ])('name the line if one has %j, and the other %j', (one, other, message) => {
    expect(() => merge(plus(one), plus(other))).toThrow(message)
  })

  it("compare a brick's server by its UUID, and name another path", () => {
    const withBrick = (change: object) => {
      const other = entry('server2')
      Object.assign(other.definition.volumes.get('rep3')!.bricks[0]!, change)
      return mergeCensus([entry('server1'), other])
    }
    expect(withBrick({ hostname: '192.0.2.1' }).volumes.has('rep3')).toBe(true)
    expect(() => withBrick({ path: '/other' })).toThrow(/brick-0 is .* and 'server1:\/other'/)
  })

  const withQuota = (name: string, version: number, gfid: string) => {
    const each = entry(name)
    const limits = [{ gfid, kind: 'bytes', serial: 0, limit: null }]
    Object.assign(each.definition.volumes.get('rep3')!, { quota: { version, limits } })
    return each
  }

  it('ignore the quota.conf of a server that has missed `quota disable`', () => {
    const stale = withQuota('server3', 5, 'old')
    Object.assign(stale.definition.volumes.get('rep3')!, { version: 0 })
    const quotaOf = (current: typeof stale) =>
      mergeCensus([stale, current]).volumes.get('rep3')?.quota
    expect(quotaOf(entry('server1'))).toBeUndefined()
    expect(quotaOf(withQuota('server1', 1, 'new'))).toMatchObject({ limits: [{ gfid: 'new' }] })
  })

  it('keep the limits of the newest quota.conf, whichever server has them', () => {
    const { volumes } = mergeCensus([
      withQuota('server1', 1, 'a'),
      withQuota('server2', 2, 'b'),
      withQuota('server3', 2, 'c'),
    ])
    expect(volumes.get('rep3')?.quota).toMatchObject({ limits: [{ gfid: 'b' }, { gfid: 'c' }] })
  })

  it('do not merge if equal versions differ', () => {
    const other = entry('server2', text => text.replace('rchecksum=on', 'rchecksum=off'))
    expect(() => mergeCensus([entry('server1'), other])).toThrow(
      'different definitions of volume rep3',
    )
  })
})
