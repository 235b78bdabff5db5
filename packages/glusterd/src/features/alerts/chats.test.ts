import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { createServer, type Server } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { type AddressInfo, connect } from 'node:net'
import { tmpdir } from 'node:os'
import { text } from 'node:stream/consumers'
import type { ChatKind } from '@ashlar/contract'
import { systemClock } from '@ashlar/core'
import { lacksPrograms, TestCertificates } from '@ashlar/testkit'
import { expect, onTestFinished, test, vi } from 'vitest'
import { proxyFor } from '../events/webhooks/proxy.ts'
import { testNotice } from './chats.ts'
import { send } from './send.ts'

const LINES = ['``` <!here> <a|b> @everyone {{DATE(0)}}', 'kill 7 && start <in']
const MESSAGE = { id: '', subject: 'Bücher & more', lines: LINES, isUrgent: true }
const post = (url: string, authority?: string) =>
  send(systemClock, { kind: 'slack', severity: 'warning', url, authority }, MESSAGE)

async function listening(server: Server) {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function received(kind: ChatKind, lines = LINES) {
  const got = { url: '', body: '' }
  const server = createServer((request, response) => {
    void text(request).then(body =>
      response.end(void Object.assign(got, { url: request.url, body })),
    )
  })
  const url = `http://${await listening(server)}/hook?a=b`
  expect(
    await send(systemClock, { kind, severity: 'warning', url }, { ...MESSAGE, lines }),
  ).toBeUndefined()
  return got
}

test.each([
  ['slack', '&lt;!here&gt; &lt;a|b&gt; @everyone {{DATE(0)}}\nkill 7 &amp;&amp; start &lt;in'],
  ['mattermost', '\\x3c!here> \\x3ca|b> @everyone {{DATE(0)}}\nkill 7 && start <in'],
] as const)('%s gets a code block in which names are no markup', async (kind, rest) => {
  expect(JSON.parse((await received(kind)).body)).toEqual({
    text: `\`\`\`\n\\x60\\x60\\x60 ${rest}\n\`\`\``,
  })
})

test('Discord gets no mention, and whole lines of at most 2,000 characters in all', async () => {
  const { url, body } = await received('discord', [...LINES, '`'.repeat(600)])
  expect(url).toBe('/hook?a=b&wait=true')
  expect(JSON.parse(body)).toEqual({
    content: expect.stringMatching(/^```\n[^`]*&& start <in\n….{0,50}\n```$/),
    allowed_mentions: { parse: [] },
  })
})

test('Teams gets a card without Markdown', async () => {
  const body = [LINES[0]!.replace('{{', '{\\x7b'), LINES[1]].map(line => ({
    type: 'RichTextBlock',
    inlines: [{ type: 'TextRun', text: line }],
  }))
  expect(JSON.parse((await received('teams')).body)).toMatchObject({
    type: 'message',
    attachments: [
      {
        contentType: 'application/vnd.microsoft.card.adaptive',
        content: { type: 'AdaptiveCard', body },
      },
    ],
  })
})

test('ntfy gets plain text with a title and a priority', async () => {
  expect(await received('ntfy')).toEqual({
    url: '/hook?a=b&title=B%C3%BCcher+%26+more&priority=high',
    body: LINES.join('\n'),
  })
})

test("a test names the right kind for another chat's URL", () => {
  const notice = (url: string) => testNotice({ kind: 'slack', severity: 'warning', url })
  expect(notice('https://a.logic.azure.com/workflows/1')).toContain('alert add teams')
  expect(notice('https://discord.com/api/webhooks/1/a/slack')).toBeUndefined()
})

test.each([400, 413, 422, 403, 404, 302])(
  "status %i does not drop the alert, and the chat's reason lacks the URL",
  async status => {
    const server = createServer(({ url }, reply) => reply.writeHead(status).end(`archived\n${url}`))
    expect(await post(`http://${await listening(server)}/hidden`)).toEqual({
      reason: `HTTP status ${status}: archived /********`,
      permanent: false,
    })
  },
)

test.skipIf(lacksPrograms('openssl'))(
  "HTTPS trusts the system's or the given authority, and goes through https_proxy",
  async () => {
    const certificates = new TestCertificates(mkdtempSync(`${tmpdir()}/ashlar-chat-`))
    onTestFinished(() => {
      vi.unstubAllEnvs()
      rmSync(certificates.directory, { recursive: true })
    })
    certificates.issue('chat', { extension: 'subjectAltName=IP:127.0.0.1' })
    const [cert, key] = [certificates.pem('chat'), certificates.key('chat')].map(file =>
      readFileSync(file, 'utf8'),
    )
    const host = await listening(createTlsServer({ cert, key }, (_, reply) => reply.end()))
    const url = `https://${host}/hook`
    vi.stubEnv('no_proxy', '*')
    expect((await post(url))?.reason).toContain('certificate')
    expect(await post(url, cert)).toBeUndefined()
    vi.stubEnv('SSL_CERT_FILE', certificates.pem('chat'))
    expect(await post(url)).toBeUndefined()

    const tunnels: unknown[] = []
    const proxy = await listening(
      createServer().on('connect', (request, socket) => {
        socket.on('error', () => {})
        if (request.headers['proxy-authorization'] !== `Basic ${btoa('u:p')}`)
          return void socket.end('HTTP/1.1 400 No\r\n\r\n')
        tunnels.push(request.url)
        socket.write('HTTP/1.1 200 OK\r\n\r\n')
        socket
          .pipe(connect(Number(new URL(url).port), '127.0.0.1').on('error', () => {}))
          .pipe(socket)
      }),
    )
    vi.stubEnv('no_proxy', 'example.com')
    vi.stubEnv('https_proxy', `http://u:p@${proxy}`)
    expect([await post(url), tunnels]).toEqual([undefined, [host]])
    vi.stubEnv('https_proxy', `u:wrong@${proxy}`)
    expect(await post(url)).toEqual({
      reason: `no tunnel: HTTP status 400 (through the proxy ${proxy})`,
      permanent: false,
    })
  },
)

test.each([
  ['chat.example.com', false],
  ['example.org', false],
  ['notexample.com', true],
  ['192.0.2.7', false],
  ['198.51.100.1', true],
  ['[::1]', false],
])('no_proxy leaves %s to the proxy: %s', (host, isProxied) => {
  const variables = {
    HTTPS_PROXY: 'proxy:3128',
    no_proxy: 'Example.com, .example.org,192.0.2.0/24,::1,',
  }
  expect(proxyFor(new URL(`https://${host}/`), variables) !== undefined).toBe(isProxied)
})
