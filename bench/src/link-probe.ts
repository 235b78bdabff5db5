/** `link-probe.js HOST PORT`: prints the median round trip to an echo server, in milliseconds. */

import { once } from 'node:events'
import { connect } from 'node:net'
import { median, say } from './report.ts'

const SAMPLES = 51

const [host, port] = process.argv.slice(2)
const socket = connect({ host, port: Number(port), noDelay: true })
await once(socket, 'connect')
const times: number[] = []
while (times.length < SAMPLES) {
  const began = performance.now()
  socket.write('x')
  await once(socket, 'data')
  times.push(performance.now() - began)
}
socket.end()
say(String(median(times)))
