import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { defineConfig, type Plugin } from 'vitest/config'
import { BaseSequencer, type TestSpecification } from 'vitest/node'
import { SHORT_RUN_FLAGS } from './packages/testkit/src/simulation/bundle.ts'

// Packages export their sources under the `ashlar-source` condition.
const conditions = ['ashlar-source', 'node', 'import', 'module', 'default']
const resolving = (names: string[]) => ({
  resolve: { conditions: names },
  ssr: { resolve: { conditions: names } },
})
const sources = resolving(conditions)

// `npm test` runs every project but the `long` ones. `npm run test:long` runs those, and the long cases of the others.
const LONG = '**/*.long.test.ts'
const exclude = [LONG, '**/node_modules/**']

/** Unit tests that mock modules. A mock only works in a worker that has not loaded the module yet. */
function mockingTests(): string[] {
  const root = import.meta.dirname
  return readdirSync(join(root, 'packages'))
    .flatMap(name =>
      readdirSync(join(root, 'packages', name, 'src'), { recursive: true, encoding: 'utf8' }).map(
        file => join('packages', name, 'src', file),
      ),
    )
    .filter(file => file.endsWith('.test.ts'))
    .filter(file => /\bvi\.(mock|doMock)\(/.test(readFileSync(join(root, file), 'utf8')))
}

const mocking = mockingTests()

/**
 * Lets Node import the compiled modules in place of the sources. Vitest would transform each source,
 * and turn every use of an import into a call of a getter. Only for runs that follow a build.
 */
const compiledModules: Plugin = {
  name: 'compiled-modules',
  enforce: 'pre',
  async resolveId(specifier, importer) {
    const resolved = await this.resolve(specifier, importer)
    const source = /^(.*\/packages\/(?!console)\w+)\/src\/(.*)(?<!\.test)\.ts$/.exec(
      resolved?.id ?? '',
    )
    return source === null ? resolved : `${source[1]}/dist/${source[2]}.js`
  },
}
const compiled = process.env['ASHLAR_COMPILED'] === '1'
const modules = compiled ? { plugins: [compiledModules] } : sources

/** A mock reaches only the modules that Vitest transforms: the test's own package, the brick, and those that load it. */
const mockedSources = {
  find: /^@ashlar\/(brick|host|testkit)$/,
  replacement: join(import.meta.dirname, 'packages/$1/src/index.ts'),
}
const mockable = compiled ? { resolve: { alias: [mockedSources] } } : sources

// Under this condition `@ashlar/sys` is its model, for Vite and for the modules that Node imports itself.
const SIMULATION = 'ashlar-simulation'
const SIMULATOR = 'packages/testkit/src/simulation'
/** Its brick runs on a simulated clock, and therefore on the model. */
const COHERENCE = 'packages/fuse/src/bridge/coherence.test.ts'
const execArgv = [`--conditions=${SIMULATION}`, ...SHORT_RUN_FLAGS]
const simulated = compiled
  ? { ...modules, ...resolving([SIMULATION, ...conditions.slice(1)]) }
  : { plugins: [], ...resolving([SIMULATION, ...conditions]) }

/** Tests of the brick that run twice: on a real disk, and on the model of sys. */
const ON_MODEL = [
  'storage/posix/{posix,xattr-room}',
  'storage/journal/journal',
  'features/index/index',
].map(name => `packages/brick/src/${name}.test.ts`)

/** Lets those tests inspect the model's files. */
const modelFs: Plugin = {
  name: 'model-fs',
  enforce: 'pre',
  transform: (code, id) =>
    id.endsWith('.test.ts')
      ? code.replace(/'node:fs(\/promises)?'/g, `'/${SIMULATOR}/model-fs.ts'`)
      : undefined,
}

// Node parses these certificates at every start, which can add a third to the cost of a command.
// The test kit's `registryEnv` restores them for npm.
const env = {
  NODE_EXTRA_CA_CERTS: '',
  ASHLAR_REGISTRY_CA_CERTS: process.env['NODE_EXTRA_CA_CERTS'] ?? '',
}
// Longer than the test kit's WAIT_MS, whose error names the condition that was not met.
const withDaemons = { testTimeout: 300_000, hookTimeout: 300_000 }
// Unit tests start no daemons, and many wait for timers.
const unitWorkers = Math.min(availableParallelism() + 2, 8)
// A long file runs a whole pool, and has timeouts that more load would break.
const LONG_WORKERS = 2

/** Starts the slow interop files before the e2e files, so that none of them runs alone at the end. */
class InteropFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = (file: TestSpecification): number => (file.project.name === 'interop' ? 0 : 1)
    return (await super.sort(files)).toSorted((one, other) => rank(one) - rank(other))
  }
}

export default defineConfig({
  test: {
    testTimeout: 30_000,
    hookTimeout: 60_000,
    expect: { poll: { timeout: 20_000 } },
    server: { deps: { external: [/\/packages\/\w+\/(dist|programs)\//] } },
    setupFiles: ['vitest.setup.ts'],
    // Tests spend much of their time waiting for timers, disks and daemons.
    maxWorkers: Math.min(availableParallelism() + 1, 8),
    // A worker loads the sources once for all its files, so a test must restore any global state it changes.
    isolate: false,
    sequence: { sequencer: InteropFirst },
    // The groups run in sequence, so that CPU-bound unit tests do not starve the daemons of the others.
    projects: [
      {
        extends: true,
        ...modules,
        test: {
          name: 'unit',
          include: ['packages/*/src/**/*.test.ts'],
          exclude: [...exclude, ...mocking, `${SIMULATOR}/**`, COHERENCE],
          maxWorkers: unitWorkers,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        ...simulated,
        test: {
          name: 'simulation',
          include: [`${SIMULATOR}/**/*.test.ts`, COHERENCE],
          exclude,
          execArgv,
          maxWorkers: unitWorkers,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        ...simulated,
        plugins: [modelFs, ...(simulated.plugins ?? [])],
        test: {
          name: 'model',
          include: ON_MODEL,
          execArgv,
          maxWorkers: unitWorkers,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        ...mockable,
        test: {
          name: 'mocking',
          include: mocking,
          exclude,
          isolate: true,
          maxWorkers: unitWorkers,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        ...modules,
        test: {
          name: 'e2e',
          include: ['e2e/**/*.test.ts'],
          exclude,
          ...withDaemons,
          env,
          sequence: { groupOrder: 1 },
        },
      },
      {
        extends: true,
        ...modules,
        test: {
          name: 'interop',
          include: ['interop/**/*.test.ts'],
          exclude,
          ...withDaemons,
          env,
          sequence: { groupOrder: 1 },
        },
      },
      {
        extends: true,
        ...modules,
        test: {
          name: 'long',
          include: [`packages/*/src/${LONG}`, `e2e/${LONG}`, `interop/${LONG}`],
          exclude: [`${SIMULATOR}/**`],
          // Loading the sources once for each file would triple the time of a mere listing.
          isolate: process.env['ASHLAR_LISTING'] !== '1',
          maxWorkers: LONG_WORKERS,
          ...withDaemons,
          env,
          sequence: { groupOrder: 2 },
        },
      },
      {
        extends: true,
        ...simulated,
        test: {
          name: 'long-simulation',
          include: [`${SIMULATOR}/${LONG}`],
          execArgv,
          maxWorkers: LONG_WORKERS,
          testTimeout: 180_000,
          hookTimeout: 180_000,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
})
