/**
 * Divides a job's files among its servers. A drain divides them by gfid, so that one server sees all
 * hard links of a file. A rebalance gives each directory to one server, which alone reads it on all
 * subvolumes. Only in a shared directory does each server move the files of its own subvolumes.
 */

import { type Gfid, gfidToBytes } from '@ashlar/core'
import { hashBytes } from '../hash.ts'
import type { JobDeps, Scope, Share, Team } from './job.ts'

export function gfidHash(gfid: Gfid): number {
  return hashBytes(gfidToBytes(gfid))
}

export function isInShare(gfid: Gfid, { part, parts }: Share): boolean {
  return gfidHash(gfid) % parts === part
}

export class Division {
  readonly team: Team
  readonly scope: Scope
  readonly #isDrain: boolean
  readonly #everything: readonly Share[]
  /** By subvolume and part: the position of the server. */
  readonly #servers: number[][] = []

  constructor({ job, volume }: JobDeps, scope: Scope) {
    const team = job.team ?? { position: 0, shares: [job.shares] }
    this.team = scope.evensOut ? withAllSubvolumes(team, [...volume.children.keys()]) : team
    this.#isDrain = job.kind === 'remove-brick'
    this.scope = scope
    this.team.shares.forEach((shares, position) => {
      for (const { subvolume, part, parts } of shares)
        (this.#servers[subvolume] ??= Array<number>(parts))[part] = position
    })
    this.#everything = this.#servers.flatMap((_, subvolume) => ({ subvolume, part: 0, parts: 1 }))
  }

  /** The shares that this server scans in a directory. */
  sharesOf(directory: Gfid): readonly Share[] {
    const { position, shares } = this.team
    const owner = this.#ownerOf(directory)
    if (owner !== undefined) return owner === position ? this.#everything : []
    return (shares[position] ?? []).filter(share => this.#isDrain || isInShare(directory, share))
  }

  isForeign(directory: Gfid): boolean {
    return (this.#ownerOf(directory) ?? this.team.position) !== this.team.position
  }

  /** The position of the server that would move a file; undefined if it is none of the team. */
  moverOf(directory: Gfid, file: Gfid, subvolume: number): number | undefined {
    const servers = this.#servers[subvolume]
    if (servers === undefined) return undefined
    const part = gfidHash(this.#isDrain ? file : directory) % servers.length
    return this.#ownerOf(directory) ?? servers[part]
  }

  #ownerOf(directory: Gfid): number | undefined {
    if (this.#isDrain || this.scope.shared === 'all') return undefined
    const hash = gfidHash(directory)
    return this.scope.shared.includes(hash) ? undefined : hash % this.team.shares.length
  }
}

/** All servers share the subvolumes in which none has a share. */
function withAllSubvolumes({ position, shares }: Team, subvolumes: readonly number[]): Team {
  const covered = new Set(shares.flat().map(({ subvolume }) => subvolume))
  const others = subvolumes.filter(subvolume => !covered.has(subvolume))
  const extend = (own: readonly Share[], part: number): Share[] => [
    ...own,
    ...others.map(subvolume => ({ subvolume, part, parts: shares.length })),
  ]
  return { position, shares: shares.map(extend) }
}
