/** nginx in front of a server's console, with the `location` block that the manual gives. */

import { spawn } from 'node:child_process'
import { X509Certificate } from 'node:crypto'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { type ApiPool, reservePortBlock, TestCertificates, until, WAIT_MS } from '@ashlar/testkit'

const MANUAL = new URL('../../docs/console.md', import.meta.url)
const TEMPORARY_PATHS = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi']

/** `url` is that of the console, without a trailing slash. */
export async function startReverseProxy(pool: ApiPool): Promise<AsyncDisposable & { url: string }> {
  const certificates = new TestCertificates(join(pool.first.path, 'proxy'))
  certificates.issue('proxy', { extension: 'subjectAltName=IP:127.0.0.1' })
  const { directory } = certificates
  const port = await reservePortBlock()
  const location = /```nginx\n([^`]+)```/
    .exec(readFileSync(MANUAL, 'utf8'))![1]!
    .replace('https://server1:24080', pool.url)
    .replace('/etc/nginx/ashlar-api-ca.pem', pool.caFile)
  // nginx verifies only names, and the servers of this pool are known by their addresses.
  const served = new X509Certificate(
    readFileSync(join(pool.first.path, 'glusterd/pool/api-server.pem')),
  )
  const name = /(?:DNS:|CN=)([^,\s]+)/.exec(`${served.subjectAltName} ${served.subject}`)![1]!
  const settings = `daemon off; master_process off; pid ${directory}/pid; events {}
    http {
      access_log off;
      ${TEMPORARY_PATHS.map(kind => `${kind}_temp_path ${directory}/${kind};`).join(' ')}
      server {
        listen 127.0.0.1:${port} ssl;
        ssl_certificate ${certificates.pem('proxy')};
        ssl_certificate_key ${certificates.key('proxy')};
        proxy_ssl_name ${name};
        ${location}
      }
    }`
  writeFileSync(`${directory}/nginx.conf`, settings)
  const log = `${directory}/error.log`
  const child = spawn('nginx', ['-e', log, '-c', `${directory}/nginx.conf`], { stdio: 'ignore' })
  const exited = once(child, 'exit')
  const stop = async () => {
    child.kill()
    await exited
  }
  await until('nginx listens', WAIT_MS, async () => {
    if (child.exitCode !== null) throw new Error(readFileSync(log, 'utf8'))
    const socket = connect(port, '127.0.0.1')
    await once(socket, 'connect')
    return socket.destroy()
  }).catch(async (error: unknown) => {
    await stop()
    throw error
  })
  return { url: `https://127.0.0.1:${port}/ashlar`, [Symbol.asyncDispose]: stop }
}
