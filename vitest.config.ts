import { defineConfig } from 'vitest/config'

// Tests run against the sources: packages export them under the `ashlar-source` condition.
const conditions = ['ashlar-source', 'node', 'import', 'module', 'default']

// `npm test` runs every project but `long`; `npm run test:long` runs `long`.
const LONG = '**/*.long.test.ts'
const exclude = [LONG, '**/node_modules/**']

export default defineConfig({
  resolve: { conditions },
  ssr: { resolve: { conditions } },
  test: {
    testTimeout: 30_000,
    hookTimeout: 60_000,
    // The projects run in sequence, so that CPU-bound unit tests do not starve the daemons of the others.
    projects: [
      {
        extends: true,
        test: {
          name: 'unit',
          include: ['packages/*/src/**/*.test.ts'],
          exclude,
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
          sequence: { groupOrder: 2 },
        },
      },
      {
        extends: true,
        test: {
          name: 'long',
          include: [`packages/*/src/${LONG}`, `e2e/${LONG}`, `interop/${LONG}`],
          testTimeout: 180_000,
          sequence: { groupOrder: 3 },
        },
      },
    ],
  },
})
