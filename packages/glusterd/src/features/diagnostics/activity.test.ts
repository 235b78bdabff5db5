import { expect, test } from 'vitest'
import { activityOf } from './activity.ts'

const IDLE = { calls: 0, timedCalls: 0, busyMs: 0, bytesSent: 0, bytesReceived: 0, pending: 0 }
const connection = (context: string, brick: number, address: string, load = {}) => ({
  id: `CTX_ID:${context}-GRAPH_ID:${brick}-PID:77-HOST:web-1-PC_NAME:v-client-${brick}-RECON_NO:-0`,
  address,
  process: 'fuse',
  ...IDLE,
  ...load,
})

test('each process is listed once, the busiest first, and each brick with its own latency', () => {
  const load = { calls: 120, timedCalls: 100, bytesReceived: 4000 }
  const bricks = [
    [connection('a', 0, '10.0.0.9:1'), connection('b', 0, '127.0.0.1:2', { ...load, busyMs: 100 })],
    [connection('a', 1, '10.0.0.9:3'), connection('b', 1, '10.0.0.1:4', { ...load, busyMs: 900 })],
  ].map((clients, n) => ({ host: `server${n}`, path: '/b', ms: 2000, clients }))
  expect(activityOf({ volume: 'v', bricks }, 2)).toMatchObject({
    clients: [
      {
        host: 'web-1',
        pid: 77,
        address: '10.0.0.1',
        operationsPerSecond: 120,
        writtenBytesPerSecond: 4000,
        latencyMs: 5,
      },
      { address: '10.0.0.9', operationsPerSecond: 0, latencyMs: null },
    ],
    bricks: [{ latencyMs: 1 }, { latencyMs: 9 }],
  })
})
