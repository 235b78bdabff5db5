import { readdirSync, readFileSync } from 'node:fs'
import { availableParallelism } from 'node:os'
import { join } from 'node:path'
import { defineConfig } from 'vitest/config'

// Tests run against the sources: packages export them under the `ashlar-source` condition.
const conditions = ['ashlar-source', 'node', 'import', 'module', 'default']

// `npm test` runs every project but `long`. `npm run test:long` runs them all, with ASHLAR_LONG=1.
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

export default defineConfig({
  resolve: { conditions },
  ssr: { resolve: { conditions } },
  test: {
    testTimeout: 30_000,
    hookTimeout: 60_000,
    setupFiles: ['vitest.setup.ts'],
    // Tests spend much of their time waiting for timers, disks and daemons.
    maxWorkers: Math.min(availableParallelism() + 1, 8),
    // A worker loads the sources once for all its files, so a test must restore any global state it changes.
    isolate: false,
    // The groups run in sequence, so that CPU-bound unit tests do not starve the daemons of the others.
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          include: ['packages/*/src/**/*.test.ts'],
          exclude: [...exclude, ...mocking],
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: 'mocking',
          include: mocking,
          exclude,
          isolate: true,
          sequence: { groupOrder: 0 },
        },
      },
      {
        extends: true,
        test: {
          name: 'e2e',
          include: ['e2e/**/*.test.ts'],
          exclude,
          testTimeout: 120_000,
          sequence: { groupOrder: 1 },
        },
      },
      {
        extends: true,
        test: {
          name: 'interop',
          include: ['interop/**/*.test.ts'],
          exclude,
          testTimeout: 180_000,
          sequence: { groupOrder: 1 },
        },
      },
      {
        extends: true,
        test: {
          name: 'long',
          include: [`packages/*/src/${LONG}`, `e2e/${LONG}`, `interop/${LONG}`],
          // Loading the sources once for each file would triple the time of a mere listing.
          isolate: process.env['ASHLAR_LISTING'] !== '1',
          testTimeout: 180_000,
          sequence: { groupOrder: 2 },
        },
      },
    ],
  },
})
