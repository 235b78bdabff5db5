import { readdirSync, readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { VERSION } from './version.ts'

interface Manifest {
  readonly version: string
  readonly dependencies?: Record<string, string>
  readonly devDependencies?: Record<string, string>
}

const ROOT = new URL('../../../../', import.meta.url)
const read = (path: string): string => readFileSync(new URL(path, ROOT), 'utf8')

/** The package's own version, and those that it requires of other workspaces. */
function versionsIn({ version, dependencies, devDependencies }: Manifest): string[] {
  const required = Object.entries({ ...dependencies, ...devDependencies })
  return [
    version,
    ...required.flatMap(([name, range]) => (name.startsWith('@ashlar/') ? [range] : [])),
  ]
}

test('the packages and the lock file have the version of the programs', () => {
  const lock = JSON.parse(read('package-lock.json')) as Manifest & {
    packages: Record<string, Manifest>
  }
  const workspaces = readdirSync(new URL('packages', ROOT)).map(name => `packages/${name}`)
  expect(lock.version).toBe(VERSION)
  for (const path of ['', ...workspaces]) {
    const manifests = [
      JSON.parse(read(`./${path}/package.json`)),
      lock.packages[path],
    ] as Manifest[]
    expect([path, ...new Set(manifests.flatMap(versionsIn))]).toEqual([path, VERSION])
  }
})

test('the chart, the ManageIQ provider and the latest release of the changelog have that version', () => {
  expect(read('integrations/manageiq/lib/manageiq/providers/ashlar/version.rb')).toContain(
    `"${VERSION}"`,
  )
  expect(read('integrations/kubernetes/Chart.yaml')).toContain(
    `version: ${VERSION}\nappVersion: ${VERSION}\n`,
  )
  expect(/^## (\d\S*)/m.exec(read('CHANGELOG.md'))?.[1]).toBe(VERSION)
})
