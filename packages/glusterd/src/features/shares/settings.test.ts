import { shareRequest } from '@ashlar/contract'
import { expect, test, vi } from 'vitest'
import type { Definition } from '../../model/definition/definition.ts'
import type { Volume } from '../../model/volume/volume.ts'
import { GANESHA } from './ganesha.ts'
import { exposuresOf } from './notices.ts'
import { SHARES, type Share, withShare } from './records.ts'
import { globalSection, mkdirParameter, SAMBA } from './samba.ts'
import { settingsFor } from './settings.ts'

// These tests assume that every module of Samba is installed.
vi.mock('./gateway.ts', async original => ({ ...(await original()), hasLibrary: () => true }))

const volume = { name: 'gv0', options: new Map() } as Volume
/** As 0.3.0 has stored them. */
const released = (protocol: string) =>
  SHARES.read({
    sections: new Map([
      [
        'shares',
        `[{"protocol":"${protocol}","directory":"/","readOnly":false,"hosts":["192.0.2.1"],"users":[],"rootSquash":true,"name":"gv0","serverId":"s","volumeId":"v","exportId":40000,"lastingHandles":false,"withdrawals":0}]`,
      ],
    ]),
  } as unknown as Definition)[0]!

async function set(body: object, previous?: Share, secureVolume = false, name = 'gv0') {
  const request = shareRequest.parse({ hosts: ['192.0.2.1'], ...body })
  const { settings } = await settingsFor(request, name, {
    previous,
    secureVolume,
    resolve: async () => [],
  })
  return withShare(previous ? [previous] : [], { ...settings, serverId: 's', volumeId: 'v' })[0]!
}
const rendered = (share: Share, main = '') =>
  (share.protocol === 'nfs' ? GANESHA : SAMBA).render([{ share, volume, path: '/m' }], main)

test('a new NFS share requires privileged ports', async () => {
  const share = await set({ protocol: 'nfs' })
  expect(rendered(share)).toContain('PrivilegedPort = true')
  expect(exposuresOf(share, volume, false)).toEqual([])
})

test('an NFS share of 0.3.0 stays open, also when its command is repeated, and says so', async () => {
  const old = released('nfs')
  for (const share of [old, await set({ protocol: 'nfs' }, old)]) {
    expect(rendered(share)).toContain('PrivilegedPort = false')
    expect(exposuresOf(share, volume, false).join()).toContain('impersonate the others')
    expect(share.withdrawals).toBe(0)
  }
  expect((await set({ protocol: 'nfs', privilegedPorts: true }, old)).withdrawals).toBe(1)
})

test('only a new SMB share of a secure volume requires encryption by itself', async () => {
  const smb = { protocol: 'smb' }
  expect(rendered(await set(smb, undefined, true))).toContain('smb encrypt = required')
  expect(rendered(await set(smb, released('smb'), true))).toContain('smb encrypt = default')
  expect(rendered(await set(smb), 'Server SMB Encrypt = desired')).toContain('encrypt = desired')
})

test("an SMB share keeps the operator's modules and settings for macOS", async () => {
  const main = `[global]
    vfs objects = catia fruit streams_xattr \\
      full_audit zfsacl
    fruit:metadata = netatalk
    ; fruit:veto_appledouble = no
    [other]
    vfs objects = recycle`
  const text = rendered(await set({ protocol: 'smb' }), main)
  expect(text).toContain('= catia full_audit acl_xattr fruit streams_xattr shadow_copy2 fileid\n')
  expect(text).toMatch(/metadata = netatalk\n.*veto_appledouble = yes/)
  // fruit would hide the resource forks that this share has stored in xattrs.
  expect(rendered(released('smb'), main)).not.toMatch(/fruit|catia/)
})

test('an SMB share of 0.3.0 keeps the name search, and loses its leases', async () => {
  const old = released('smb')
  for (const share of [old, await set({ protocol: 'smb' }, old)]) {
    expect(rendered(share)).toMatch(/oplocks = no\n.*fileid glusterfs_fuse\n/s)
  }
})

test('names and switches belong to their protocol', async () => {
  await set({ protocol: 'nfs' }, undefined, false, 'homes')
  await set({ protocol: 'smb' }, undefined, false, 'data$')
  await expect(set({ protocol: 'smb' }, undefined, false, 'IPC$')).rejects.toThrow('reserved')
  await expect(set({ protocol: 'nfs' }, undefined, false, 'data$')).rejects.toThrow('Only an SMB')
  await expect(set({ protocol: 'nfs', encrypt: true })).rejects.toThrow('Only SMB')
  await expect(set({ protocol: 'smb', privilegedPorts: true })).rejects.toThrow('Only NFS')
})

test("Ganesha sends numeric owners unless the operator's block decides", () => {
  expect(GANESHA.render([], '')).toContain('Only_Numeric_Owners = true')
  expect(GANESHA.render([], 'NFSv4 { Grace_Period = 30; }')).not.toContain('NFSV4')
})

test('a blank list is refused, because it would admit everyone', async () => {
  for (const lists of [{ users: [''] }, { users: ['ann'], hosts: ['', ' '] }])
    await expect(set({ protocol: 'smb', ...lists })).rejects.toThrow('is empty')
})

test('a share without leases turns off those of directories, where Samba has them', async () => {
  const share = await set({ protocol: 'smb' })
  const global = (version: string, leases = false) =>
    globalSection(
      [{ share: { ...share, leases }, volume, path: '/m' }],
      `Version ${version}-Debian`,
    )
  expect(global('4.22.6')).toBe('\n[global]\n  smb3 directory leases = no\n')
  expect([global('4.17.12'), global('4.22.6', true)]).toEqual(['', ''])
  expect(rendered(share)).toContain('level2 oplocks = no')
})

test('Samba 4.22 creates a folder without a rename', () => {
  const versions = ['Version 4.17.12-Debian', 'Version 4.22.6-Debian', 'Version 4.23.0']
  const line = '  vfs mkdir use tmp name = no\n'
  expect(versions.map(mkdirParameter)).toEqual(['', line, line])
})
