// The npm package, installed outside the checkout from a tarball and from a git URL. Needs the registry.
// `.ci/run` runs the tests with "tarball" in their names.
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { Machine, machineObstacle, registryEnv, succeed } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const CHECKOUT = fileURLToPath(new URL('../..', import.meta.url))
const INSTALL_MS_MAX = 400_000

const READER = `
import { connect, type Stats } from 'ashlar'

const volume = await connect({ server: 'server1', volume: 'gv0' })
const text: string = await volume.readFile('/hello', 'utf8')
const stats: Stats = await volume.stat('/hello')
// @ts-expect-error: fails to compile if the types have degraded to any
const wrong: number = stats.gfid
console.log('library:', text.trim(), stats.size, typeof wrong)
await volume.unmount()
`

const SERVE = `
glusterd
gluster volume create gv0 replica 3 server1:/data/{1,2,3} force
gluster volume start gv0
mount.glusterfs server1:/gv0 /mnt
echo hello > /mnt/hello
echo bricks: $(cat /data/{1,2,3}/hello)
gluster volume heal gv0 info
ashlar doctor /data
gluster api enable
curl -sS --noproxy '*' --cacert /var/lib/glusterd/api-ca.pem https://localhost:24080/
`

let scratch: string
let tarball: string
let gitUrl: string

/** npm passes its settings to scripts as variables, which would tie these installs to the checkout. */
function npm(cwd: string, ...args: string[]): Promise<string> {
  const inherited = /^npm_(config_(local_prefix|loglevel)|package_.*|lifecycle_.*|command)$/
  const env = Object.fromEntries(
    Object.entries(registryEnv()).filter(([key]) => !inherited.test(key)),
  )
  const flags = ['--no-audit', '--no-fund', '--prefer-offline']
  return succeed('npm', [...args, ...flags], { cwd, env, timeoutMs: INSTALL_MS_MAX })
}

/** npm 12 refuses git URLs by default. */
const ALLOW_GIT = '--allow-git=root'

/** Serves a volume with the programs in `bin`, on a machine where the checkout is hidden. */
async function serve(bin: string, then = ''): Promise<string> {
  await using machine = await Machine.start()
  const output = await machine.script(`cd /
mount -t tmpfs tmpfs ${CHECKOUT}
export PATH=${bin}:$PATH
${SERVE}
${then}
umount /mnt`)
  expect(output).toContain('bricks: hello hello hello')
  expect(output.match(/Number of entries: 0/g)).toHaveLength(3)
  expect(output).toContain('Failures: 0.')
  expect(output).toContain('<title>Ashlar</title>')
  return output
}

async function checkProject(...args: string[]): Promise<void> {
  const project = mkdtempSync(join(scratch, 'project-'))
  writeFileSync(join(project, 'package.json'), '{ "type": "module" }')
  writeFileSync(join(project, 'reader.ts'), READER)
  await npm(project, 'install', ...args)
  const flags = ['--strict', '--module', 'nodenext', '--target', 'es2022', 'reader.ts']
  await succeed(join(CHECKOUT, 'node_modules/.bin/tsc'), flags, { cwd: project })
  const output = await serve(join(project, 'node_modules/.bin'), `node ${project}/reader.js`)
  expect(output).toContain('library: hello 6 string')
}

async function checkGlobal(...args: string[]): Promise<string> {
  const prefix = mkdtempSync(join(scratch, 'global-'))
  await npm(scratch, 'install', '--global', '--prefix', prefix, ...args)
  expect(existsSync(join(prefix, 'bin/glusterfsd'))).toBe(true)
  return join(prefix, 'bin')
}

describe.skipIf((obstacle ?? machineObstacle()) !== undefined)(
  'the npm package',
  { timeout: 600_000 },
  () => {
    beforeAll(async () => {
      scratch = mkdtempSync(join(tmpdir(), 'ashlar-npm-'))
      await npm(CHECKOUT, 'pack', '--pack-destination', scratch)
      tarball = join(scratch, readdirSync(scratch)[0] as string)
      // A repository of the working tree, so that uncommitted changes are tested too.
      const repository = join(scratch, 'repository')
      mkdirSync(repository)
      gitUrl = `git+file://${repository}`
    }, INSTALL_MS_MAX)
    afterAll(() => rmSync(scratch, { recursive: true, force: true }))

    test('tarball: a project serves, mounts, reads and type-checks', () => checkProject(tarball))

    test('tarball: installs globally without running a script', async () => {
      const bin = await checkGlobal('--ignore-scripts', tarball)
      expect(await succeed(join(bin, 'ashlar'), ['--version'])).toMatch(/^Ashlar \d/)
    })

    describe('from a git URL', () => {
      beforeAll(async () => {
        const git = (...args: string[]): Promise<string> =>
          succeed('git', ['-C', join(scratch, 'repository'), ...args])
        await git('init')
        await git(`--work-tree=${CHECKOUT}`, 'add', '--all')
        await git('-c', 'user.name=test', '-c', 'user.email=test@localhost', 'commit', '-m', 'test')
      })

      test('a project serves, mounts, reads and type-checks', () => checkProject(ALLOW_GIT, gitUrl))

      test('a global installation serves and mounts', async () => {
        // Without this flag npm links its temporary clone into the prefix, and then deletes the clone.
        await serve(await checkGlobal(ALLOW_GIT, '--install-links', gitUrl))
      })
    })
  },
)
