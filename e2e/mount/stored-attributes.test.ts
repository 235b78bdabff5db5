/** A default mount keeps what programs store: file capabilities, ACLs and many hard links. */

import { execFile } from 'node:child_process'
import * as fs from 'node:fs/promises'
import { promisify } from 'node:util'
import { ACL_ACCESS_KEY, ACL_DEFAULT_KEY, CAPABILITY_KEY, Errno } from '@ashlar/core'
import * as sys from '@ashlar/sys'
import { BEFORE_FALLBACK_MS, Cluster, rootSkipReason, until } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { obstacle } from '../support/mounted.ts'

const USER = 3000
const hex = (text: string): Buffer => Buffer.from(text.replaceAll(' ', ''), 'hex')
/** cap_net_raw+ep */
const NET_RAW = hex('01000002 00200000 00000000 00000000 00000000')
/** Mode 755, and these permissions for USER. */
const aclWith = (permissions: number): Buffer =>
  hex(
    `02000000 01000700ffffffff 02000${permissions}00b80b0000 04000500ffffffff ` +
      `10000${permissions | 5}00ffffffff 20000500ffffffff`,
  )

async function asUser(script: string): Promise<string> {
  const options = { uid: USER, gid: USER, cwd: '/', env: { LC_ALL: 'C', PATH: '/usr/bin:/bin' } }
  const run = promisify(execFile)('sh', ['-c', `${script} 2>&1; true`], options)
  return (await run).stdout
}

const skip = obstacle ?? rootSkipReason('ACLs and capabilities')

describe.skipIf(skip !== undefined)('a default mount', () => {
  let cluster: Cluster
  let one: string
  let two: string

  beforeAll(async () => {
    cluster = await Cluster.start()
    await fs.chmod(cluster.path, 0o755)
    await cluster.volume('gv0', 2)
    one = (await cluster.mount('gv0')).path
    two = (await cluster.mount('gv0')).path
  })
  afterAll(() => cluster?.[Symbol.asyncDispose]())

  test('keeps a file capability until the file is written', async () => {
    await fs.writeFile(`${one}/ping`, 'text', { mode: 0o755 })
    expect(sys.lgetxattr(`${two}/ping`, CAPABILITY_KEY)).toBe(-Errno.ENODATA)
    expect(sys.lsetxattr(`${one}/ping`, CAPABILITY_KEY, NET_RAW)).toBe(0)
    expect(sys.lgetxattr(`${one}/ping`, CAPABILITY_KEY)).toEqual(NET_RAW)
    await until('the other mount sees it', BEFORE_FALLBACK_MS, () =>
      Buffer.isBuffer(sys.lgetxattr(`${two}/ping`, CAPABILITY_KEY)),
    )
    await fs.appendFile(`${two}/ping`, 'more')
    expect(sys.lgetxattr(`${two}/ping`, CAPABILITY_KEY)).toBe(-Errno.ENODATA)
  })

  test('lets no user pass a directory that an ACL closes, although root has cached it', async () => {
    await fs.mkdir(`${one}/closed`, 0o755)
    await fs.writeFile(`${one}/closed/file`, 'text', { mode: 0o644 })
    for (const mount of [one, two]) expect(await asUser(`cat ${mount}/closed/file`)).toBe('text')
    expect(sys.lsetxattr(`${one}/closed`, ACL_ACCESS_KEY, aclWith(0))).toBe(0)
    const isClosed = async (mount: string): Promise<boolean> => {
      await fs.readFile(`${mount}/closed/file`)
      return (await asUser(`stat ${mount}/closed/file`)).includes('Permission denied')
    }
    expect(await isClosed(one)).toBe(true)
    await until('the other mount closes it', BEFORE_FALLBACK_MS, () => isClosed(two))
    const fresh = (await cluster.mount('gv0')).path
    await fs.readdir(fresh)
    expect(await isClosed(fresh)).toBe(true)
  })

  test('lets a user in whom an ACL admits, and passes a default ACL on', async () => {
    await fs.mkdir(`${one}/shared`, 0o755)
    for (const key of [ACL_ACCESS_KEY, ACL_DEFAULT_KEY])
      expect(sys.lsetxattr(`${one}/shared`, key, aclWith(7))).toBe(0)
    await fs.writeFile(`${one}/shared/file`, 'root ')
    const file = `${one}/shared/file`
    expect(await asUser(`printf user >> ${file} && cat ${file}`)).toBe('root user')
  })

  test('treats an ACL of three entries as a chmod that removes the ACL', async () => {
    const file = `${one}/copy`
    await fs.writeFile(file, '')
    await fs.chmod(file, 0o4700)
    expect(sys.lsetxattr(file, ACL_ACCESS_KEY, aclWith(7))).toBe(0)
    const minimal = hex('02000000 01000600ffffffff 04000400ffffffff 20000000ffffffff')
    expect(sys.lsetxattr(file, ACL_ACCESS_KEY, minimal)).toBe(0)
    expect((await fs.stat(file)).mode & 0o7777).toBe(0o4640)
    expect(sys.lgetxattr(file, ACL_ACCESS_KEY)).toBe(-Errno.ENODATA)
  })

  test('gives a file more than 100 hard links', async () => {
    await fs.writeFile(`${one}/busybox`, '')
    for (let n = 0; n < 120; n++) await fs.link(`${one}/busybox`, `${one}/applet${n}`)
    expect((await fs.stat(`${one}/busybox`)).nlink).toBe(121)
  })
})
