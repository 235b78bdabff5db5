/** Sockets between processes: pairs, descriptors passed along, and poll. */

import { Errno, type KeepaliveOptions } from '@ashlar/core'
import { addressOf, native, outcome } from './ffi.ts'
import { write } from './io.ts'

const socketpairCall = native('int socketpair(int, int, int, void *)')
const recvmsgCall = native('long recvmsg(int, void *, int)')
const sendmsgCall = native('long sendmsg(int, void *, int)')
const pollCall = native('int poll(void *, unsigned long, int)')
const setsockoptCall = native('int setsockopt(int, int, int, void *, unsigned int)')
const ioctlCall = native('int ioctl(int, unsigned long, void *)')

const AF_UNIX = 1
const SOCK_STREAM = 1
const SOCK_CLOEXEC = 0o2000000
const SOL_SOCKET = 1
const SO_LINGER = 13
const SCM_RIGHTS = 1
const MSG_NOSIGNAL = 0x4000
const MSG_CMSG_CLOEXEC = 0x40000000
const IPPROTO_TCP = 6
/** netinet/tcp.h. */
const TcpOption = { KEEPIDLE: 4, KEEPINTVL: 5, KEEPCNT: 6, USER_TIMEOUT: 18 } as const

/** Two connected unix stream sockets, closed in children unless handed over, or −errno. */
export function socketpair(): readonly [number, number] | number {
  const fds = Buffer.alloc(8)
  const result = outcome(socketpairCall(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, fds))
  return result < 0 ? result : [fds.readInt32LE(0), fds.readInt32LE(4)]
}

/** Offsets in a `descriptorMessage`: struct msghdr of 64-bit Linux, iovec, cmsghdr, and one byte of data. */
const At = { CONTROL_LENGTH: 40, VECTOR: 56, CONTROL: 72, DESCRIPTOR: 88, DATA: 96 } as const
const CMSG_BYTES = 20

function descriptorMessage(): Buffer {
  const message = Buffer.alloc(At.DATA + 1)
  const start = addressOf(message)
  message.writeBigUInt64LE(start + BigInt(At.VECTOR), 16)
  message.writeUInt32LE(1, 24)
  message.writeBigUInt64LE(start + BigInt(At.CONTROL), 32)
  message.writeUInt32LE(At.DATA - At.CONTROL, At.CONTROL_LENGTH)
  message.writeBigUInt64LE(start + BigInt(At.DATA), At.VECTOR)
  message.writeUInt32LE(1, At.VECTOR + 8)
  return message
}

/** Sends one byte that carries a descriptor. */
export function sendDescriptor(socket: number, fd: number): number {
  const message = descriptorMessage()
  for (const [n, word] of [CMSG_BYTES, 0, SOL_SOCKET, SCM_RIGHTS, fd].entries())
    message.writeInt32LE(word, At.CONTROL + 4 * n)
  return outcome(sendmsgCall(socket, message, MSG_NOSIGNAL))
}

/** Reads one byte, and returns the descriptor that it carries, or −errno. */
export function receiveDescriptor(socket: number): number {
  const message = descriptorMessage()
  const received = outcome(recvmsgCall(socket, message, MSG_CMSG_CLOEXEC))
  if (received < 0) return received
  const carried =
    message.readUInt32LE(At.CONTROL_LENGTH) >= CMSG_BYTES &&
    message.readInt32LE(At.CONTROL + 8) === SOL_SOCKET &&
    message.readInt32LE(At.CONTROL + 12) === SCM_RIGHTS
  return carried ? message.readInt32LE(At.DESCRIPTOR) : -Errno.ENODATA
}

/** Sets the keepalive and user timeout of a TCP socket. Returns 0 or the first −errno. */
export function setKeepalive(socket: number, keepalive: KeepaliveOptions): number {
  const options = [
    [TcpOption.KEEPIDLE, keepalive.idle],
    [TcpOption.KEEPINTVL, keepalive.interval],
    [TcpOption.KEEPCNT, keepalive.probes],
    [TcpOption.USER_TIMEOUT, keepalive.unacknowledged * 1000],
  ] as const
  const value = Buffer.alloc(4)
  for (const [option, number] of options) {
    value.writeInt32LE(number)
    const result = outcome(setsockoptCall(socket, IPPROTO_TCP, option, value, value.length))
    if (result < 0) return result
  }
  return 0
}

/** Makes the close of a TCP socket reset its connection. Returns 0 or −errno. */
function discardOnClose(socket: number): number {
  const linger = Buffer.from(Int32Array.of(1, 0).buffer)
  return outcome(setsockoptCall(socket, SOL_SOCKET, SO_LINGER, linger, linger.length))
}

const pollScratch = Buffer.alloc(8)

/** The events (POLL*) of one descriptor within `timeoutMs`; 0 for none, or −errno. */
export function poll(fd: number, events: number, timeoutMs: number): number {
  pollScratch.writeInt32LE(fd, 0)
  pollScratch.writeInt16LE(events, 4)
  pollScratch.writeInt16LE(0, 6)
  const result = outcome(pollCall(pollScratch, 1, timeoutMs))
  return result > 0 ? pollScratch.readUInt16LE(6) : result
}

/** An ioctl whose argument is memory. */
export function ioctl(fd: number, request: number, argument: Buffer): number {
  return outcome(ioctlCall(fd, request, argument))
}

/** The calls that `tcpNetwork` in `transport` needs. */
export const socketCalls = { discardOnClose, setKeepalive, write }
