// Style that a machine can judge: floors, ways in, cycles, calls with a better replacement, leftovers,
// files that nobody needs. Each finding reads `file:line: X is banned, use Y`.
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import { dirname, join, relative, resolve } from 'node:path'
import { fileURLToPath } from 'node:url'
import { describe, expect, it } from 'vitest'

const ROOT = fileURLToPath(new URL('../../..', import.meta.url)).replace(/\/$/, '')

const BASE = ['formats', 'transport', 'sys', 'wire', 'core']
/** What each package may import: the floors of ARCHITECTURE.md, from the ground up. */
const MAY_IMPORT: Readonly<Record<string, readonly string[]>> = {
  core: [],
  contract: [],
  console: ['contract'],
  wire: ['core'],
  sys: ['core'],
  transport: ['wire', 'core'],
  formats: ['core'],
  brick: BASE,
  xlators: ['formats', 'transport', 'wire', 'core'],
  fuse: ['sys', 'core'],
  services: ['xlators', 'formats', 'transport', 'wire', 'core'],
  host: ['services', 'brick', 'xlators', 'fuse', ...BASE],
  client: ['host', ...BASE],
  glusterd: ['contract', 'host', 'services', 'brick', 'xlators', ...BASE],
  csi: ['contract', 'client', 'host', 'fuse', 'sys', 'core'],
  cli: ['csi', 'contract', 'glusterd', 'client', 'host', 'services', 'xlators', 'fuse', ...BASE],
}

/** The folders of glusterd, from the bottom up. Each imports only those before it. */
const GLUSTERD_LAYERS = ['system', 'model', 'store', 'pool', 'services', 'features', 'daemon']

interface Source {
  /** From the root of the repository. */
  readonly path: string
  readonly package: string
  readonly test: boolean
  readonly text: string
  readonly lines: readonly string[]
}

function walk(directory: string): string[] {
  return readdirSync(directory).flatMap(name => {
    const path = join(directory, name)
    if (name === 'dist' || name === 'node_modules' || name === 'fixtures') return []
    return statSync(path).isDirectory() ? walk(path) : /\.tsx?$/.test(path) ? [path] : []
  })
}

const sources: readonly Source[] = readdirSync(join(ROOT, 'packages')).flatMap(name =>
  walk(join(ROOT, 'packages', name, 'src')).map(file => {
    const text = readFileSync(file, 'utf8')
    return {
      path: relative(ROOT, file),
      package: name,
      test: file.endsWith('.test.ts'),
      text,
      lines: text.split('\n'),
    }
  }),
)
/** What ships: no tests, and not the package that only they import. */
const shipped = sources.filter(source => !source.test && source.package !== 'testkit')

const IMPORT =
  /(?:^|\n)\s*(?:import|export)\s[^'"]*?from\s*['"]([^'"]+)['"]|(?:^|\n)import\s*['"]([^'"]+)['"]|import\(\s*['"]([^'"]+)['"]\s*\)/g

function importsOf(source: Source): string[] {
  return [...source.text.matchAll(IMPORT)].map(
    match => (match[1] ?? match[2] ?? match[3]) as string,
  )
}

/** The only further entries of a package: the index of the contract would bring zod into the console. */
const CONTRACT_ENTRIES = new Set([
  '@ashlar/contract/causes',
  '@ashlar/contract/chats',
  '@ashlar/contract/paths',
  '@ashlar/contract/values',
])

/** The package behind a specifier of ours, and whether it goes past the package's index. */
function ours(specifier: string): { name: string; deep: boolean } | undefined {
  const match = /^(?:@ashlar\/([a-z]+)|(ashlar))(\/.*)?$/.exec(specifier)
  if (match === null) return undefined
  return {
    name: match[1] ?? 'client',
    deep: match[3] !== undefined && !CONTRACT_ENTRIES.has(specifier),
  }
}

/** The files that a source imports by relative paths, including those of which it needs only types. */
function importedFiles(source: Source): string[] {
  return importsOf(source)
    .filter(specifier => specifier.startsWith('.'))
    .map(specifier => relative(ROOT, resolve(ROOT, dirname(source.path), specifier)))
}

/** At least one cycle of each group of nodes that reach each other. */
function cyclesOf(edges: ReadonlyMap<string, Iterable<string>>): string[] {
  const done = new Set<string>()
  const cycles: string[] = []
  const visit = (node: string, trail: readonly string[]): void => {
    const start = trail.indexOf(node)
    if (start >= 0) cycles.push([...trail.slice(start), node].join(' → '))
    if (start >= 0 || done.has(node)) return
    for (const next of edges.get(node) ?? []) visit(next, [...trail, node])
    done.add(node)
  }
  for (const node of edges.keys()) visit(node, [])
  return cycles
}

interface Ban {
  readonly pattern: RegExp
  readonly instead: string
  /** Files where it is right, and why. */
  readonly except?: Readonly<Record<string, string>>
}

const BANS: readonly Ban[] = [
  {
    pattern: /\bDate\.now\(|\bnew Date\(\)|\bperformance\.(now|timeOrigin)/,
    instead: 'env.clock',
    except: { 'packages/core/src/env/env.ts': 'is the clock' },
  },
  {
    pattern: /\bMath\.random\(|\brandomUUID\(|\brandomBytes\(|\brandomFillSync\(/,
    instead: 'env.random',
    except: { 'packages/core/src/env/env.ts': 'is the source of randomness' },
  },
  { pattern: /\bconsole\./, instead: 'the log, or process.stdout in programs' },
  {
    pattern: /\bset(Timeout|Interval)\(/,
    instead: 'env.clock.after',
    except: {
      'packages/core/src/env/env.ts': 'is the clock',
      'packages/host/src/process-environment.ts': 'keeps the process alive, times nothing',
    },
  },
  {
    pattern: /\bas any\b|: any\b|<any>/,
    instead: 'a type, or unknown',
    except: {
      'packages/core/src/xlator.ts': 'a definition whatever its options are',
      'packages/wire/src/program.ts': 'rows of all types in one table',
      'packages/wire/src/codec.ts': 'codecs of all types in one table',
    },
  },
  {
    pattern: /from 'koffi'/,
    instead: '@ashlar/sys',
    except: { 'packages/sys/src/ffi.ts': 'the one door to it' },
  },
  { pattern: /\b(FIXME|XXX|HACK|TODO)\b/, instead: 'doing it, or an issue' },
  {
    pattern: /\bnot (yet )?implemented\b/i,
    instead: 'what it says to the user',
    except: { 'packages/core/src/base/errno.ts': 'the text of ENOSYS' },
  },
]

function isComment(line: string): boolean {
  return /^\s*(\/\/|\*|\/\*)/.test(line)
}

/** Documents by their path from the root. */
function documentsOf(root: string): string[] {
  const folders = [
    '.',
    'docs',
    ...readdirSync(join(root, 'packages')).map(name => `packages/${name}`),
  ]
  return folders.flatMap(folder =>
    readdirSync(join(root, folder))
      .filter(name => name.endsWith('.md'))
      .map(name => join(folder, name)),
  )
}

/** True where `name` lies beside the file or in the file's package. */
function near(file: string, name: string): boolean {
  const home = relative(ROOT, file).split('/').slice(0, 2)
  return [dirname(file), join(ROOT, ...home)].some(folder => existsSync(join(folder, name)))
}

describe('tidy', () => {
  it('finds the sources', () => {
    expect(shipped.length).toBeGreaterThan(150)
  })

  it('imports only from lower layers, through their index', () => {
    const findings = shipped.flatMap(source =>
      importsOf(source).flatMap(specifier => {
        const target = ours(specifier)
        if (target === undefined) return []
        if (target.deep) return [`${source.path}: ${specifier} goes past the package's index`]
        if (target.name === source.package)
          return [`${source.path}: a package does not import itself`]
        return MAY_IMPORT[source.package]?.includes(target.name) === true
          ? []
          : [`${source.path}: ${source.package} may not import ${target.name}`]
      }),
    )
    expect(findings).toEqual([])
  })

  it('has no package with more than a third of the source', () => {
    const linesOf = (files: readonly Source[]) =>
      files.reduce((sum, each) => sum + each.lines.length, 0)
    const large = Object.keys(MAY_IMPORT).filter(
      name => linesOf(shipped.filter(source => source.package === name)) > linesOf(shipped) / 3,
    )
    expect(large).toEqual([])
  })

  it('keeps shard and WORM out of the layers below them', () => {
    const below = /\/src\/(cluster\/(replicate|distribute)|protocol|server|storage\/posix)\//
    const findings = shipped
      .filter(({ path }) => below.test(path))
      .filter(({ lines }) => lines.some(line => !isComment(line) && /shard|worm/i.test(line)))
    expect(findings.map(({ path }) => path)).toEqual([])
  })

  it('lets simulated code reach the machine only through Env and sys', () => {
    const pure = /^node:(crypto|events|net|path|zlib)$/
    const findings = shipped
      .filter(source => ['brick', 'xlators', 'services'].includes(source.package))
      .flatMap(source =>
        [
          ...importsOf(source).filter(name => name.startsWith('node:') && !pure.test(name)),
          ...(source.text.match(/\bsetImmediate\b/) ?? []),
        ].map(name => `${source.path}: ${name} is banned, use @ashlar/sys`),
      )
    expect(findings).toEqual([])
  })

  it('has a model of every system call that a brick makes', () => {
    const textOf = (path: string) => sources.find(source => source.path === path)?.text ?? ''
    const modelled = new Set(textOf('packages/sys/src/model/index.ts').match(/\w+/g))
    // The first three make no call, and the others follow `isOnBtrfs` or `isSubvolume`.
    const exempt =
      /^(majorOf|minorOf|pathAt|inodeGeneration|inodesChangedSince|pathInSubvolume|snapshotSubvolume)$/
    const called = shipped
      .filter(source => source.package === 'brick')
      .flatMap(source => source.text.match(/(?<=\bsys\.)[a-z]\w+/g) ?? [])
    expect(called.filter(name => !modelled.has(name) && !exempt.test(name))).toEqual([])
  })

  it('keeps relative imports inside a package', () => {
    const findings = sources.flatMap(source =>
      importsOf(source)
        .filter(specifier => specifier.startsWith('.'))
        .filter(
          specifier =>
            !resolve(ROOT, dirname(source.path), specifier).startsWith(
              join(ROOT, 'packages', source.package),
            ),
        )
        .map(specifier => `${source.path}: ${specifier} leaves the package`),
    )
    expect(findings).toEqual([])
  })

  it('names the replacement for everything that is banned', () => {
    const findings = BANS.flatMap(({ pattern, instead, except = {} }) =>
      shipped
        .filter(source => except[source.path] === undefined)
        .flatMap(source =>
          source.lines.flatMap((line, i) => {
            const match =
              isComment(line) && !/FIXME|XXX|HACK|TODO/.test(line) ? null : pattern.exec(line)
            return match === null
              ? []
              : [`${source.path}:${i + 1}: ${match[0]} is banned, use ${instead}`]
          }),
        ),
    )
    expect(findings).toEqual([])
  })

  it('starts every file with a comment on its purpose', () => {
    const findings = shipped
      .filter(source => !source.text.startsWith('/**'))
      .map(source => source.path)
    expect(findings).toEqual([])
  })

  it('has no file that is never imported', () => {
    const used = new Set(sources.flatMap(importedFiles))
    // Programs that bin/ loads by name, a thread's, and the entries for the simulator.
    const programs =
      /^packages\/(cli\/src\/(.*\/)?(main|gluster|glusterd|glfsheal|u?mount-helper)|sys\/src\/(warm-worker|model\/index)|glusterd\/src\/volumes|console\/src\/main)\.tsx?$/
    const findings = shipped
      .filter(
        source =>
          !used.has(source.path) &&
          !source.path.endsWith('src/index.ts') &&
          !programs.test(source.path),
      )
      .map(source => source.path)
    expect(findings).toEqual([])
  })

  it('has no import cycle between files', () => {
    const values = /(?:^|\n)(?:import|export)\s+(?!type\s)(?:[^'";]*?\sfrom\s+)?'(\.[^']+)'/g
    const edges = new Map(
      shipped.map(source => [
        source.path,
        [...source.text.matchAll(values)].map(match =>
          relative(ROOT, resolve(ROOT, dirname(source.path), match[1] as string)),
        ),
      ]),
    )
    expect(cyclesOf(edges)).toEqual([])
  })

  it('has no import cycle through types either, in the packages that are free of them', () => {
    const exempt = ['core', 'fuse', 'xlators', 'glusterd', 'cli']
    const edges = new Map(
      shipped
        .filter(source => !exempt.includes(source.package))
        .map(source => [source.path, importedFiles(source)]),
    )
    expect(cyclesOf(edges)).toEqual([])
  })

  it('imports only from lower layers in glusterd', () => {
    const layerOf = (path: string): string => path.split('/')[3] ?? ''
    const findings = shipped
      .filter(({ package: name, path }) => name === 'glusterd' && !layerOf(path).endsWith('.ts'))
      .flatMap(source => {
        const own = GLUSTERD_LAYERS.indexOf(layerOf(source.path))
        if (own < 0) return [`${source.path} is in no layer`]
        return importedFiles(source)
          .filter(target => GLUSTERD_LAYERS.indexOf(layerOf(target)) > own)
          .map(target => `${source.path} imports ${target}`)
      })
    expect(findings).toEqual([])
  })

  it('has no sibling folders that import each other', () => {
    // An import counts for the two sibling folders that hold its ends, however deep those are.
    const edges = new Map<string, Set<string>>()
    for (const source of shipped) {
      for (const target of importedFiles(source)) {
        const [from, to] = [dirname(source.path).split('/'), dirname(target).split('/')]
        const depth = from.findIndex((name, n) => name !== to[n]) + 1
        if (depth === 0 || depth > to.length) continue
        const [one, other] = [from.slice(0, depth).join('/'), to.slice(0, depth).join('/')]
        edges.set(one, (edges.get(one) ?? new Set<string>()).add(other))
      }
    }
    expect(edges.size).toBeGreaterThan(40)
    expect(cyclesOf(edges)).toEqual([])
  })

  it('waits for conditions, never for time', () => {
    const findings = sources
      .filter(source => source.test)
      .flatMap(source =>
        source.lines.flatMap((line, i) =>
          /await (sleep|delay)\(|new Promise\(\w+ => setTimeout\(\w+, \d/.test(line)
            ? [`${source.path}:${i + 1}: a bare sleep; use until()`]
            : [],
        ),
      )
    expect(findings).toEqual([])
  })

  it('cites no document that is not in the repository', () => {
    // A fact of GlusterFS has its source file (`xlators/…/dht-layout.c`) or an RFC as its source.
    const documents = new Set(documentsOf(ROOT))
    const cited = /(?:[\w.-]+\/)*[\w-]+\.md\b/g
    const places = ['packages', 'bench', 'e2e', 'interop', 'scripts', 'examples']
    const findings = places
      .flatMap(place => walk(join(ROOT, place)))
      .flatMap(file =>
        readFileSync(file, 'utf8')
          .split('\n')
          .flatMap((line, i) =>
            [...(isComment(line) ? line : '').matchAll(cited)]
              .filter(([name]) => !documents.has(name) && !near(file, name))
              .map(([name]) => `${relative(ROOT, file)}:${i + 1}: there is no ${name}`),
          ),
      )
    expect(findings).toEqual([])
  })

  it('names no path of a machine and no host of a registry', () => {
    const findings = sources.flatMap(source =>
      source.lines.flatMap((line, i) =>
        /\/home\/\w+\/|registry\.npmjs|\/work\/main/.test(line) &&
        !source.path.endsWith('tidy.test.ts')
          ? [`${source.path}:${i + 1}: ${line.trim()}`]
          : [],
      ),
    )
    expect(findings).toEqual([])
  })
})
