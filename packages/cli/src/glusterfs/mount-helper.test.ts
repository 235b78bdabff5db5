/** What mount(8) and fstab say, as glusterfs's flags. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { MS_NODEV } from '@ashlar/sys'
import { describe, expect, onTestFinished, test } from 'vitest'
import { logFileOf, parseGlusterfsArguments, UsageError } from './arguments.ts'
import { kernelOptions } from './kernel-options.ts'
import { parseMountWords } from './mount-options.ts'
import { newFlags } from './running-flags.ts'

function flagsOf(options: string): readonly string[] {
  return parseMountWords(['server1:/gv0', '/mnt', '-o', options]).flags
}

function argumentsOf(options: string): ReturnType<typeof parseGlusterfsArguments> {
  return parseGlusterfsArguments(['-s', 'server1', '--volfile-id=gv0', ...flagsOf(options), '/mnt'])
}

describe('mount options', () => {
  test.each([
    ['log-level=WARNING', ['--log-level=WARNING']],
    ['fetch-attempts=2', ['--volfile-max-fetch-attempts=2']],
    ['volfile-max-fetch-attempts=2', ['--volfile-max-fetch-attempts=2']],
    ['server-port=24008', ['--volfile-server-port=24008']],
    ['volfile-server-port=24008', ['--volfile-server-port=24008']],
    ['noacl', ['--no-acl']],
    ['secure-mgmt,uid-map-root=7', ['--secure-mgmt=on', '--uid-map-root=7']],
    ['volfile-server-transport=unix', ['--volfile-server-transport=unix']],
    ['ro,acl', ['--acl', '--fuse-mountopts=ro']],
    ['noatime,strictatime', ['--fuse-mountopts=noatime,strictatime']],
    ['defaults,_netdev,nofail,x-systemd.automount,X-mount.mkdir,user=ann,comment=a', []],
    ['root-squash=off', ['--no-root-squash=on']],
  ])('%s', (options, flags) => {
    expect(flagsOf(options)).toEqual(flags)
  })

  test.each(['log-level=LOUD', 'loglevel=constructor', 'log-level=', 'log-level'])(
    '%s is ignored with a warning',
    option => {
      expect(parseMountWords(['server1:/gv0', '/mnt', '-o', option])).toMatchObject({
        flags: [],
        warnings: [expect.stringContaining('INFO is used')],
      })
    },
  )

  test('GlusterFS’s documented example', () => {
    const request = parseMountWords([
      'server1:/test-volume',
      '/mnt/glusterfs',
      '-o',
      'backupvolfile-server=volfile_server2,use-readdirp=no,volfile-max-fetch-attempts=2,log-level=WARNING,log-file=/var/log/gluster.log',
    ])
    expect(request.servers).toEqual(['server1', 'volfile_server2'])
    expect(request.volume).toBe('test-volume')
  })

  test.each([
    ['/run/glusterd.socket:gv0', ['/run/glusterd.socket'], []],
    ['/run/glusterd.socket,b:/gv0/c:d', ['/run/glusterd.socket', 'b'], ['--subdir-mount=/c:d']],
  ])('%s names a Unix socket', (source, servers, flags) => {
    const request = parseMountWords([source, '/mnt', '-o', 'transport=unix'])
    expect(request).toMatchObject({ servers, volume: 'gv0', flags, warnings: [] })
  })

  test.each(['::1', '::ffff:192.0.2.1', 'fd00::1'])('%s is a server without brackets', server => {
    expect(parseMountWords([`${server}:/gv0`, '/mnt']).servers).toEqual([server])
  })

  test('quotation marks are no part of a backup server', () => {
    const { servers } = parseMountWords(['a:/v', '/mnt', '-o', 'backup-volfile-servers="b:c"'])
    expect(servers).toEqual(['a', 'b', 'c'])
  })

  test('a port among the backup servers is named, and is not tried as a host', () => {
    expect(parseMountWords(['a:/v', '/mnt', '-o', 'backup-volfile-servers=b:24007'])).toMatchObject(
      {
        servers: ['a', 'b'],
        warnings: [expect.stringContaining("'24007'")],
      },
    )
  })

  test.each(['volfileid=x', 'no-daemon', 'constructor', 'volfile-id=x', 'no-such-option', 'acls'])(
    '%s is refused',
    option => {
      expect(() => flagsOf(option)).toThrow(UsageError)
    },
  )
})

describe('their values', () => {
  test.each([
    ['fetch-attempts=abc', /volfile-max-fetch-attempts 'abc' is not a number/],
    ['fetch-attempts=1.5', /is not a whole number/],
    ['server-port=', /is not a number/],
    ['server-port=70000', /is not a port/],
    ['entry-timeout=1e99', /is not a number/],
    ['client-pid=1x', /is not an integer/],
    ['acl=of', /acl 'of' is none of/],
    ['root-squash=of', /neither on nor off/],
    ['use-readdirp=yess', /is none of/],
    ['secure-mgmt=maybe', /is none of/],
    ['xlator-option=bogus', /xlator-option 'bogus' is not of the form/],
    ['xlator-option=bogus.key', /is not of the form/],
    ['fuse-mountopts=bogus', /fuse-mountopts 'bogus' is none of/],
  ])('%s is refused', (options, reason) => {
    expect(() => argumentsOf(options)).toThrow(reason)
  })

  test('auto keeps the default of a switch', () => {
    expect(argumentsOf('use-readdirp=auto,auto-invalidation=auto,acl=auto').bridge).toEqual({})
  })

  test('an option of a translator', () => {
    expect(argumentsOf('xlator-option=gv0-md-cache.md-cache-timeout=9').xlatorOptions).toEqual([
      'gv0-md-cache.md-cache-timeout=9',
    ])
    expect(argumentsOf('xlator-option=*replicate*.data-self-heal=off').xlatorOptions).toEqual([
      '*replicate*.data-self-heal=off',
    ])
  })

  test('attempts: the given number, or none', () => {
    expect(argumentsOf('fetch-attempts=3').fetchAttempts).toBe(3)
    expect(argumentsOf('fetch-attempts=0').fetchAttempts).toBeUndefined()
    expect(argumentsOf('').fetchAttempts).toBeUndefined()
  })

  test('the log file is named after the mount point', () => {
    expect(logFileOf(argumentsOf('log-file=/tmp/x.log'))).toBe('/tmp/x.log')
    expect(logFileOf(argumentsOf(''))).toMatch(/\/mnt\.log$/)
  })
})

describe('the helper of GlusterFS 10', () => {
  const options = `transport=tcp direct-io-mode=enable volume-name=gv0 volume-id=gv0 subdir-mount=/a
    volfile-check=no attribute-timeout=1 entry-timeout=1 negative-timeout=1 gid-timeout=1 lru-limit=9
    invalidate-limit=9 background-qlen=9 congestion-threshold=9 oom-score-adj=-500 use-readdirp=no
    event-history=on reader-thread-count=2 auto-invalidation=no no-root-squash=yes root-squash=no
    kernel-writeback-cache=on attr-times-granularity=1 dump-fuse=/a fuse-flush-handle-interrupt=on
    fuse-dev-eperm-ratelimit-ns=1 context=a:b:c halo-max-latency=1 halo-max-replicas=1 process-name=a
    halo-min-replicas=1 fopen-keep-cache fopen-keep-cache=off io-engine=legacy selinux worm
    enable-ino32 mem-accounting aux-gfid-mount thin-client resolve-gids global-threading auto_unmount
    localtime-logging async sync dirsync mand nomand silent loud iversion noiversion nolazyatime
    lazytime nosymfollow fuse-mountopts=allow_other:noexec`
  test.each(options.split(/\s+/))('%s is accepted', option => {
    expect(argumentsOf(option).mountpoint).toBe('/mnt')
  })

  test.each([
    ['a,b:gv0', ['a', 'b']],
    ['fd00::1:/gv0', ['fd00::1']],
    ['fe80::1%eth0:gv0/a:b', ['fe80::1%eth0']],
    ['[fd00::1]:/gv0/', ['[fd00::1]']],
  ])('the source %s', (source, servers) => {
    expect(parseMountWords([source, '/mnt'])).toMatchObject({ source, servers, volume: 'gv0' })
  })

  test.each([
    ['b:c', ['b', 'c']],
    ['fd00::2', ['fd00::2']],
    ['[fd00::2]:c', ['[fd00::2]', 'c']],
  ])('the backup servers %s', (list, servers) => {
    const request = parseMountWords(['a:gv0', '/mnt', '-o', `backup-volfile-servers=${list}`])
    expect(request.servers).toEqual(['a', ...servers])
  })

  test('flags of mount(8); -s tolerates an unknown option', () => {
    const request = parseMountWords(['a:gv0', '/mnt', '-sfnv', '-o', 'bogus', '-t', 'glusterfs'])
    expect(request).toMatchObject({ fake: true, verbose: true, warnings: [expect.any(String)] })
  })

  test('the last generic option wins, and a context keeps its commas', () => {
    const context = 'context="system_u:object_r:nfs_t:s0:c1,c2"'
    const { kernel } = parseMountWords(['a:gv0', '/mnt', '-o', `ro,nodev,${context},rw`])
    expect(kernelOptions(kernel, true)).toEqual({ flags: MS_NODEV, data: [context] })
    expect(kernelOptions(kernel, false).data).toEqual([])
  })

  test('a flag without its optional value does not consume the mount point', () => {
    for (const words of [['--enable-ino32'], ['--enable-ino32', 'on']]) {
      const parsed = parseGlusterfsArguments([...words, '/mnt'])
      expect(parsed).toMatchObject({ mountpoint: '/mnt', bridge: { enableIno32: true } })
    }
  })
})

test('a remount warns only of options that the mount lacks', () => {
  const proc = mkdtempSync(`${tmpdir()}/ashlar-proc-`)
  onTestFinished(() => rmSync(proc, { recursive: true }))
  for (const pid of [7, 8]) mkdirSync(`${proc}/${pid}`)
  writeFileSync(`${proc}/7/comm`, 'glusterfs\n')
  writeFileSync(
    `${proc}/7/cmdline`,
    ['glusterfs', ...flagsOf('acl,lru-limit=5'), '/mnt', ''].join('\0'),
  )
  expect(newFlags('/mnt', flagsOf('remount,acl,lru-limit=6'), proc)).toEqual(['--lru-limit=6'])
  expect(newFlags('/other', flagsOf('remount,acl'), proc)).toEqual(['--acl'])
})
