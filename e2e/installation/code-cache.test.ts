// The programs start from V8's code cache, and never from that of another build.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { succeed } from '@ashlar/testkit'
import { expect, onTestFinished, test } from 'vitest'

const ROOT = join(import.meta.dirname, '../..')

async function run(bundle: string, andThen = '') {
  const code = `import { pathToFileURL } from 'node:url'
    import { runBundle } from './bin/bundled.mjs'
    const result = await runBundle(pathToFileURL(process.argv[1]))
    process.stdout.write(JSON.stringify(result)); ${andThen}`
  const args = ['--input-type=module', '--eval', code, bundle]
  return JSON.parse(await succeed(process.execPath, args, { cwd: ROOT }))
}

test('V8 accepts the cache that the build has saved', async () => {
  expect(await run('packages/cli/programs/glusterfs-main.bundle')).toMatchObject({ cached: true })
})

test('a bundle of the same length from another build runs its own code', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'ashlar-bundle-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const bundle = join(directory, 'program.bundle')
  const install = (digit: string) =>
    writeFileSync(bundle, `(function (bundle) { bundle.exports = ${digit} })// ${digit.repeat(16)}`)
  install('1')
  await run(bundle, 'result.saveCache()')
  expect(await run(bundle)).toEqual({ exports: 1, cached: true })
  install('2')
  expect(await run(bundle)).toEqual({ exports: 2, cached: false })
})
