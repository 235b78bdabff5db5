/** The TCP keepalive and user timeout options of protocol/client and protocol/server. */

import { defineOptions, type OptionValues, type KeepaliveOptions } from '@ashlar/core'

export const keepaliveOptions = defineOptions({
  'transport.tcp-user-timeout': {
    kind: 'time',
    default: '42',
    min: 0,
    max: 1013,
    doc: 'Seconds after which unacknowledged data closes the connection.',
    details: "0: the system's default.",
  },
  'transport.socket.keepalive-time': {
    kind: 'int',
    default: '20',
    min: 1,
    max: 32_767,
    doc: 'Seconds of idleness before the first keep-alive probe.',
  },
  'transport.socket.keepalive-interval': {
    kind: 'int',
    default: '2',
    min: 1,
    max: 32_767,
    doc: 'Seconds between keep-alive probes.',
  },
  'transport.socket.keepalive-count': {
    kind: 'int',
    default: '9',
    min: 1,
    max: 127,
    doc: 'Unanswered keep-alive probes that end a connection.',
  },
})

export function keepaliveOf(options: OptionValues<typeof keepaliveOptions>): KeepaliveOptions {
  const unacknowledged = options['transport.tcp-user-timeout']
  const idle = options['transport.socket.keepalive-time']
  return {
    unacknowledged,
    // Linux applies the timeout to an idle connection only after the first probe.
    idle: unacknowledged === 0 ? idle : Math.min(idle, Math.ceil(unacknowledged / 2)),
    interval: options['transport.socket.keepalive-interval'],
    probes: options['transport.socket.keepalive-count'],
  }
}
