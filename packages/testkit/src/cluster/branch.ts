/**
 * Branch: a client's own network namespace, joined to this machine by a veth pair on which the
 * traffic of chosen ports can be dropped silently, as when a switch fails. Needs root, iproute2 and
 * nftables.
 */

import { succeed } from './processes.ts'
import { programObstacle } from './requirements.ts'

/** Two bytes of an address that no other process of tests has. */
const OWN = `${(process.pid >> 8) & 255}.${process.pid & 255}`
const FIRST_NETWORK = 214

let count = 0

export class Branch implements AsyncDisposable {
  /** This machine's address in every branch. It exists while any branch does. */
  static readonly HOST = `10.213.${OWN}`
  /** Of its network namespace. */
  readonly name: string

  private constructor(name: string) {
    this.name = name
  }

  static async start(): Promise<Branch> {
    const index = count++
    const name = `ashlar-${process.pid}-${index}`
    const address = `10.${FIRST_NETWORK + index}.${OWN}`
    const cable = `as${process.pid}-${index}`
    await succeed('ip', ['netns', 'add', name])
    const branch = new Branch(name)
    try {
      await ip(`link add ${cable} type veth peer name eth0 netns ${name}`)
      await ip(`addr add ${Branch.HOST}/32 dev ${cable}`)
      await ip(`link set ${cable} up`)
      await ip(`route add ${address}/32 dev ${cable}`)
      await ip(`-n ${name} link set lo up`)
      await ip(`-n ${name} link set eth0 up`)
      await ip(`-n ${name} addr add ${address}/32 dev eth0`)
      await ip(`-n ${name} route add default dev eth0`)
    } catch (error) {
      await branch[Symbol.asyncDispose]()
      throw error
    }
    return branch
  }

  /** From now on nothing passes from and to these ports of this machine, and all else does. */
  async cut(ports: readonly number[]): Promise<void> {
    const set = `{ ${ports.join(', ')} }`
    const rules =
      ports.length === 0
        ? ''
        : `table inet cut {
             chain out { type filter hook output priority 0; tcp dport ${set} drop; }
             chain in { type filter hook input priority 0; tcp sport ${set} drop; }
           }`
    const words = [`--net=/run/netns/${this.name}`, 'nft', '-f', '-']
    await succeed('nsenter', words, { input: `flush ruleset\n${rules}\n` })
  }

  /** The veth pair is deleted with the last process in the namespace. */
  async [Symbol.asyncDispose](): Promise<void> {
    await succeed('ip', ['netns', 'delete', this.name])
  }
}

function ip(words: string): Promise<string> {
  return succeed('ip', words.split(' '))
}

/** Why branches cannot be used here, apart from root; undefined if they can. */
export function branchObstacle(): string | undefined {
  return programObstacle('ip', 'nft')
}
