// Every parser of text that people write consumes its whole input, or refuses it and names the
// place.
// ASHLAR_SEED chooses other inputs, and ASHLAR_SECONDS goes on for that long with each parser.
import { setImmediate } from 'node:timers/promises'
import * as contract from '@ashlar/contract'
import * as core from '@ashlar/core'
import { parseHostPort } from '@ashlar/transport'
import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { parseAclText } from '../../packages/brick/src/features/access-control/acl-text.ts'
import { parseClearLocks } from '../../packages/brick/src/features/locks/clear-locks.ts'
import { patternsFor } from '../../packages/brick/src/server/address-list.ts'
import { parseBricks } from '../../packages/cli/src/brick-words.ts'
import { parseCreateWords } from '../../packages/cli/src/commands/create-words.ts'
import { parseLine } from '../../packages/cli/src/global-options.ts'
import { parseGlusterfsArguments } from '../../packages/cli/src/glusterfs/arguments.ts'
import { splitOptions } from '../../packages/cli/src/glusterfs/kernel-options.ts'
import { parseMountWords } from '../../packages/cli/src/glusterfs/mount-options.ts'
import { splitWords } from '../../packages/cli/src/interactive.ts'
import { parseCount } from '../../packages/cli/src/snapshots/settings.ts'
import { parseCursor } from '../../packages/glusterd/src/features/events/cursor.ts'
import { parseSecondary } from '../../packages/glusterd/src/features/geo-replication/pairing.ts'
import { parseGroup } from '../../packages/glusterd/src/features/options/groups.ts'
import { parseHosts, parseUsers } from '../../packages/glusterd/src/features/shares/admitted.ts'
import { globalsOf } from '../../packages/glusterd/src/features/shares/smb-conf.ts'
import { rowsOf } from '../../packages/glusterd/src/model/options/lookup.ts'
import { valueProblem } from '../../packages/glusterd/src/model/options/values.ts'
import { parseKeyFile } from '../../packages/glusterd/src/store/key-file.ts'
import { volumeFromLines } from '../../packages/glusterd/src/store/volume-file.ts'
import { resolveSettings } from '../../packages/glusterd/src/system/settings.ts'
import { parseStripeBlockSizes } from '../../packages/xlators/src/cluster/stripe/options.ts'

const SEED = Number(process.env['ASHLAR_SEED'] ?? 1)
const FUZZ_MS = 1000 * Number(process.env['ASHLAR_SECONDS'] ?? 0)
const RUNS = 100

/** Checks `RUNS` inputs, and then as many for each further seed until `FUZZ_MS` have passed. */
function property<T>(title: string, inputs: fc.Arbitrary<T>, check: (input: T) => unknown): void {
  test(title, { timeout: FUZZ_MS + 30_000 }, async () => {
    const end = performance.now() + FUZZ_MS
    const holds = fc.asyncProperty(inputs, async input => void (await check(input)))
    for (let seed = SEED; seed === SEED || performance.now() < end; seed++) {
      await fc.assert(holds, { seed, numRuns: RUNS })
      await setImmediate()
    }
  })
}

/** What web pages, word processors and slips of the hand add to a text. */
const PIECES = [
  ...' \t\n\r\f\v\0\u0085\u00A0\u200B\u2028\u3000\uFEFF"\'“#=,:;/\\.-+*%[]()|019aex'.split(''),
  ...['\r\n', 'constructor', '__proto__', '1e99', '0x', '9'.repeat(400), 'volume', 'option'],
]
const piece = fc.oneof(
  { weight: 9, arbitrary: fc.constantFrom(...PIECES) },
  { weight: 1, arbitrary: fc.string({ unit: 'binary', maxLength: 1 }) },
)
const noise = fc.string({ unit: piece, maxLength: 4 })
const anyText = fc.string({ unit: piece, maxLength: 24 })

/** One of the samples, with `inserted` at any place. */
function edited(samples: readonly string[], inserted = noise): fc.Arbitrary<string> {
  return fc.tuple(fc.constantFrom(...samples), fc.nat(), inserted).map(([text, place, added]) => {
    const at = place % (text.length + 1)
    return text.slice(0, at) + added + text.slice(at)
  })
}

/**
 * Undefined for a refusal, whose message must match `names`. The language's own errors are bugs.
 */
async function attempt<T>(parse: () => T, names = /(?:)/): Promise<Awaited<T> | undefined> {
  try {
    return await parse()
  } catch (error) {
    if ([TypeError, RangeError, SyntaxError].some(type => error instanceof type)) throw error
    expect((error as Error).message).toMatch(names)
    return undefined
  }
}

describe('a file is read to its end', () => {
  const node = (name: string, lines: string) => `volume ${name}\n  type x/y\n${lines}end-volume\n`
  const FIRST = `${node('a', '  option k "v w" # c\n')}\n${node('b', '  subvolumes a\n')}`

  property('volfile', edited([FIRST]), async text => {
    const whole = `${text}\n${node('last', '')}`
    const volfile = await attempt(() => core.parseVolfile(whole), /^volfile line \d+/)
    if (volfile === undefined) return
    expect(volfile.nodes).toHaveLength(3)
    expect(volfile.nodes[2]?.name).toBe('last')
  })

  // A volfile cannot escape these characters, and `volume set` refuses control characters.
  const value = anyText.map(text => text.replace(/["\\\p{Cc}\u2028\u2029]/gu, ''))
  property('volfile, as glusterd prints it', fc.tuple(value, value), ([name, text]) => {
    const options = new Map([[name, text]])
    const volfile = { nodes: [{ name, type: 'x/y', options, subvolumes: [] }] }
    expect(core.parseVolfile(core.printVolfile(volfile))).toEqual(volfile)
  })

  const SETTINGS = 'volume management\n  type mgmt/glusterd\n  option ping-timeout 0\n'
  property('glusterd.vol', edited([SETTINGS]), async text => {
    const whole = `${text}\n  option max-port 7\nend-volume\n`
    const options = await attempt(() => core.managementOptions(whole), /line \d+|mgmt\/glusterd/)
    if (options !== undefined) expect(options.get('max-port')).toBe('7')
  })

  property('store file', edited(['a=1\n\nb=x=y\n']), async text => {
    const entries = await attempt(() => parseKeyFile(text), /line \d+|NUL bytes/)
    const printed = entries?.map(([key, each]) => `${key}=${each}`).join('')
    if (printed !== undefined) expect(printed.replace(/\s/g, '')).toBe(text.replace(/\s/g, ''))
  })

  const INFO = 'type=2\ncount=2\nstatus=1\nvolume-id=x\nreplica_count=2\nbrick-0=a\nbrick-1=b\n'
  property("a volume's info", edited([INFO]), async text => {
    const brick = (path: string) => Object.entries({ hostname: 'h', path: `/${path}` })
    const volume = await attempt(() => volumeFromLines('v', parseKeyFile(text), brick))
    if (volume === undefined) return
    expect(volume.bricks).toHaveLength(2)
    const written = new Map(parseKeyFile(text)).get('replica_count') ?? '1'
    expect(written.trim()).toMatch(new RegExp(`^-?0*${Math.abs(volume.replicaCount)}$`))
  })

  property('group file', edited(['a=on\n  # c\nb="x y"\n']), async text => {
    const settings = await attempt(() => parseGroup(`${text}\nlast=1`, 'f'), /Line \d+/)
    if (settings !== undefined) expect(settings.at(-1)).toEqual({ key: 'last', value: '1' })
  })

  property('smb.conf', edited(['[global]\n  a = b\n; c\n[share]\n  last = 0\n']), text => {
    expect(globalsOf(`${text}\n\n[global]\n  last = 1\n`)('last')).toBe('1')
  })
})

describe('a list loses no text', () => {
  property('a line of a script', anyText, text => {
    const bare = (each: string) => each.replace(/[\s"']/g, '')
    const words = splitWords(text)
    if (words === undefined) expect(text).toMatch(/["']/)
    else expect(bare(words.join(''))).toBe(bare(text))
  })

  property('the options of fstab', edited(['ro,acl,log-level=INFO,context="a,b"']), async text => {
    expect(splitOptions(text).join('').replaceAll(',', '')).toBe(text.replaceAll(',', ''))
    const request = await attempt(() => parseMountWords(['s:/v', '/m', `-o${text},lru-limit=7`]))
    if (request !== undefined) expect(request.flags).toContain('--lru-limit=7')
  })

  const SOURCES = ['a,b:/v/d', '[fd00::1]:v', '/run/glusterd.socket:/snaps/s/v']
  property('the source of a mount', edited(SOURCES), async text => {
    const request = await attempt(() => parseMountWords(['--', text, '/m']))
    if (request === undefined) return
    const directory = request.flags[0]?.replace('--subdir-mount=', '') ?? ''
    const bare = (each: string) => each.replace(/[,:/]/g, '')
    expect(bare(request.servers.join('') + request.volume + directory)).toBe(bare(text))
  })

  property('auth.allow', edited(['a,10.0.0.0/8,/d(b|c)']), text => {
    if (valueProblem(rowsOf('auth.allow')[0]!, `${text},last`) !== undefined) return
    expect(patternsFor(`${text},last`, '/').at(-1)).toBe('last')
  })

  property('a pattern of names', anyText, text => {
    const literal = text.replace(/[*?[\]]/g, '').slice(0, 255)
    const pattern = core.globRegExp(literal)
    expect([literal, `${literal}a`, `a${literal}`].map(each => pattern.test(each))).toEqual([
      true,
      false,
      false,
    ])
  })
})

const option = (kind: core.OptionKind) => (text: string) =>
  core.parseOption('k', text, { kind, doc: '' })
const flag = (name: string) => (text: string) => parseGlusterfsArguments([`--${name}=${text}`])
const create = (text: string) => parseCreateWords(['v', 'replica', text, 'a:/1', 'b:/1', 'c:/1'])
const timeout = (text: string) => parseLine([`--timeout=${text}`]).options.timeoutSeconds
// The name of a directory and a pattern of names may have any character, so these two get none.
const addresses = (text: string) =>
  /(^|,)\//.test(text) || valueProblem(rowsOf('auth.reject')[0]!, text) ? undefined : text
const blockSizes = (text: string) => parseStripeBlockSizes(text.replaceAll(':', ''))

/** Each parser returns undefined or throws for a text that it refuses. */
const VALUES: [title: string, parse: (text: string) => unknown, ...samples: string[]][] = [
  ['a size of a volfile', core.parseSize, '1', '1.5 MB'],
  ['a time of a volfile', core.parseTime, '1', '10min'],
  ['a boolean', option('bool'), 'on', '0'],
  ['an integer', option('int'), '-12', '0x1f', '017'],
  ['a fraction', option('double'), '0.5'],
  ['a percentage or size', option('percent-or-size'), '10%', '1GB'],
  ['a typed size', contract.readSize, '1.5 GiB', '1 000'],
  ['a typed count', contract.readCount, '12'],
  ['a typed duration', contract.readDuration, '90s', '1.5 hours'],
  ['a typed date', contract.readDate, '2030-01-31 18:00:00+01:00', '20300131'],
  ['a count of a schedule', text => parseCount('hourly', text, 256), '24'],
  ['a count of replicas', create, '3'],
  ['a brick', text => parseBricks([`${text}:/b`]), 'server1', 'fd00::1'],
  ['a timeout of gluster', timeout, '30', '2min'],
  ['a switch of glusterfs', flag('acl'), 'on', 'off'],
  ['a timeout of glusterfs', flag('entry-timeout'), '0.5'],
  ['a pid of glusterfs', flag('client-pid'), '-1'],
  [
    'a port of the environment',
    text => resolveSettings({}, { ASHLAR_PORT: text }, '/b').port,
    '24017',
  ],
  ['a host and port', text => parseHostPort(text, 1), 'a.b:24007', '[fd00::1]:7'],
  ['a list of addresses', addresses, 'a,10.0.0.0/8,fd00::/8,192.168.*'],
  [
    'the hosts of a share',
    text => parseHosts([text], async () => ['192.0.2.1']),
    'a, 10.0.0.0/255.0.0.0 10.1.',
  ],
  ['the users of a share', text => parseUsers([text]), 'ann,@staff,"D\\b c" "d"'],
  ['block sizes of stripes', blockSizes, '128KB,1MB'],
  ['a secondary', parseSecondary, 'host::gv0'],
  ['a cursor of events', parseCursor, '0123456789-a.abcdef0123-1z'],
  ['a gfid', core.parseGfid, '00000000-0000-0000-0000-000000000001'],
  ['a log level', core.parseLogLevel, 'INFO'],
  ['an ACL', parseAclText, 'u::rwx,user:12:r--\no::---'],
  [
    'a range of clear-locks',
    text => parseClearLocks(`glusterfs.clrlk.tposix.kall.${text}`),
    '0,1-2',
  ],
]

describe('a value is read whole', () => {
  const isSound = (value: unknown): boolean =>
    typeof value === 'object' && value !== null
      ? Object.values(value).every(isSound)
      : typeof value !== 'function' && (typeof value !== 'number' || Number.isFinite(value))
  /** No grammar has this character. */
  const FOREIGN = '§'
  const withForeign = fc.tuple(noise, noise).map(around => around.join(FOREIGN))

  test('the samples are valid', async () => {
    for (const [title, parse, ...samples] of VALUES)
      for (const sample of samples) expect(await parse(sample), title).toBeDefined()
  })

  for (const [title, parse, ...samples] of VALUES) {
    const inputs = fc.oneof(edited(samples), edited(samples, withForeign), anyText)
    property(title, inputs, async text => {
      const value = await attempt(() => parse(text))
      if (text.includes(FOREIGN)) expect(value).toBeUndefined()
      else expect(value).toSatisfy(isSound)
    })
  }
})
