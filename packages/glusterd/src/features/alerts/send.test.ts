import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { type AddressInfo, createServer as createTcpServer } from 'node:net'
import type { MailSecurity, MailSettings } from '@ashlar/contract'
import { systemClock } from '@ashlar/core'
import { MailServer, mailSkipReason, until } from '@ashlar/testkit'
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest'
import { greetingName } from './mail.ts'
import { testMessage } from './message.ts'
import { send } from './send.ts'

const MESSAGE = testMessage('m1', 'bücher\r\nBcc: eve@example.com')

describe.skipIf(mailSkipReason() !== undefined)('mail', () => {
  const servers = {} as Record<MailSecurity, MailServer>
  beforeAll(async () => {
    for (const security of ['starttls', 'tls', 'none'] as const)
      servers[security] = await new MailServer(security).start()
  }, 60_000)
  afterAll(() => Promise.all(Object.values(servers).map(each => each[Symbol.asyncDispose]())))

  function mail(security: MailSecurity, changes: Partial<MailSettings> = {}, clock = systemClock) {
    const { host, port, user, password, authorityFile } = servers[security]
    const login = security === 'none' ? {} : { user, password }
    const authority = readFileSync(authorityFile, 'utf8')
    const common = { kind: 'mail', severity: 'warning', host, port, security, authority } as const
    return send(clock, { ...common, to: ['ops@example.com'], ...login, ...changes }, MESSAGE)
  }

  test.each(['starttls', 'tls', 'none'] as const)(
    'arrives with %s, and names stay text',
    async kind => {
      expect(await mail(kind)).toBeUndefined()
      const { to, headers } = await until('the mail', 10_000, () => servers[kind].mails[0])
      expect(to).toEqual(['ops@example.com'])
      expect(headers).toMatchObject({ subject: MESSAGE.subject, 'message-id': '<m1@example.com>' })
      expect(headers).not.toHaveProperty('bcc')
    },
  )

  test('is retried after a wrong password, which is not quoted', async () => {
    const failure = await mail('starttls', { password: 'credentials' })
    expect(failure).toEqual({ reason: expect.stringContaining('535'), permanent: false })
    expect(failure?.reason).not.toContain('credentials')
  })

  test('is not sent to a server with an unknown certificate, or without TLS', async () => {
    for (const security of ['starttls', 'tls'] as const)
      expect((await mail(security, { authority: undefined }))?.reason).toMatch(/certificate/)
    expect((await mail('starttls', { host: 'localhost' }))?.reason).toMatch(/altnames/)
    expect((await mail('starttls', { port: servers.none.port }))?.reason).toMatch(/STARTTLS/)
    expect((await mail('tls', { port: servers.none.port }))?.reason).toMatch(/security starttls/)
  })

  test("trusts the system's authorities", async () => {
    vi.stubEnv('SSL_CERT_FILE', servers.tls.authorityFile)
    onTestFinished(() => void vi.unstubAllEnvs())
    expect(await mail('tls', { authority: undefined })).toBeUndefined()
  })

  test('fails if one recipient is rejected', async () => {
    expect(await mail('tls', { to: ['ops@example.com', 'unknown@example.com'] })).toEqual({
      reason: 'the server has rejected unknown@example.com: 550 No such user',
      permanent: true,
    })
  })

  test('fails if the server stays silent, or is down', async () => {
    let expire = () => {}
    const after = (ms: number, action: () => void) => systemClock.after(ms, (expire = action))
    const silent = createTcpServer(socket => socket.on('error', () => {}).resume() && expire())
    await once(silent.listen(0, '127.0.0.1'), 'listening')
    const { port } = silent.address() as AddressInfo
    for (const security of ['starttls', 'tls'] as const)
      expect((await mail(security, { port }, { ...systemClock, after }))?.reason).toBe(
        'no reply within 30 s',
      )
    await once(silent.close(), 'close')
    expect((await mail('starttls', { port }))?.reason).toContain('ECONNREFUSED')
  })
})

test.each([
  ['535 5.7.139 Authentication unsuccessful, basic authentication is disabled.', true],
  ['550 5.7.30 Basic authentication is not supported for Client Submission.', true],
  ['535 5.7.139 Authentication unsuccessful, the user credentials were incorrect.', false],
])('a login that gets "%s" is retried, and advises a relay: %s', async (refusal, advises) => {
  await using server = createTcpServer(socket => {
    socket.write('220 mock\r\n')
    socket.on('data', line =>
      socket.write(String(line).startsWith('AUTH') ? `${refusal}\r\n` : '250 AUTH PLAIN\r\n'),
    )
    socket.on('error', () => {})
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const { port } = server.address() as AddressInfo
  const place = {
    host: '127.0.0.1',
    port,
    security: 'none',
    user: 'u',
    password: 'secret',
  } as const
  const settings = { kind: 'mail', severity: 'warning', ...place } as const
  const failure = await send(systemClock, { ...settings, to: ['ops@example.com'] }, MESSAGE)
  expect(failure).toEqual({ reason: expect.stringContaining(refusal), permanent: false })
  expect(failure?.reason.includes('use a relay')).toBe(advises)
})

test.each([
  ['a.example.com', 'b.example.com', '192.0.2.1', 'a.example.com'],
  ['localhost.localdomain', 'b.example.com', '192.0.2.1', 'b.example.com'],
  ['a', '198.51.100.1', '192.0.2.1', '192.0.2.1'],
  ['a', 'b', '127.0.0.1', 'a'],
])('host %s, known as %s, greets from %s as %s', (host, name, address, greeting) => {
  expect(greetingName(host, name, address)).toBe(greeting)
})
