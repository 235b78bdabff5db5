/** IncludeFile: the part of a gateway's configuration that glusterd writes. */

import { appendFileSync, existsSync } from 'node:fs'
import { dirname } from 'node:path'
import { ManagementError } from '@ashlar/contract'
import { readIfPresent, replaceFile, syncDirectory } from '../../system/files.ts'
import type { Gateway, MountedShare } from './gateway.ts'
import type { Share } from './records.ts'

/** Samba's client programs read the configuration as any user. */
const MODE = 0o644

export class IncludeFile {
  readonly gateway: Gateway
  /** Why the last `publish` failed, if it did. */
  failure: string | undefined
  /** Names the server: another glusterd on this machine must not empty the file. */
  readonly #header: string
  /** The text that the gateway still uses, until a reload succeeds. */
  #outdated: string | undefined
  /** An earlier glusterd may have died between its write and the reload. */
  #unconfirmed = true

  constructor(gateway: Gateway, serverId: string) {
    this.gateway = gateway
    this.#header = `# Written by glusterd ${serverId}. Change it with 'gluster volume share'.\n`
  }

  get included(): boolean {
    return this.#main()
      .split('\n')
      .some(line => line.trim() === this.gateway.includeLine)
  }

  /** Why the gateway cannot be configured, or cannot serve `share`. */
  obstacle(share?: Share): string | undefined {
    const { title, mainFile } = this.gateway
    const missing = this.gateway.missingPackages()
    if (missing.length > 0)
      return `${title} is missing: install the package ${missing.join(' and ')}`
    if (!existsSync(mainFile)) return `${mainFile} does not exist`
    return share && this.gateway.conflict?.(this.#main(), share)
  }

  /** Conditions of the gateway that affect its clients while their shares are online. */
  notices(nowMs: number): string[] {
    return this.gateway.notices?.(this.#main(), nowMs) ?? []
  }

  /** Throws ManagementError if a share of this name cannot be offered. */
  check(name: string, share: Share | undefined): void {
    const taken = `${this.gateway.mainFile} has a share named ${name}: remove it, or give another name`
    const obstacle =
      this.obstacle(share) ?? (this.gateway.defines(this.#main(), name) ? taken : undefined)
    if (obstacle !== undefined) throw new ManagementError('SHARE_REFUSED', obstacle)
  }

  /** Makes the gateway offer exactly these shares. Records an error in `failure`. */
  async publish(shares: readonly MountedShare[]): Promise<void> {
    try {
      const text = this.#write(shares)
      const pid = this.gateway.pid()
      if (this.#outdated !== undefined && pid !== undefined)
        await this.gateway.reload(pid, this.#outdated, text)
      this.#outdated = this.failure = undefined
    } catch (error) {
      this.failure = `${this.gateway.title} cannot be configured: ${(error as Error).message.trim()}`
    }
  }

  #write(shares: readonly MountedShare[]): string {
    const { includeFile, includeLine, mainFile } = this.gateway
    const before = readIfPresent(includeFile) ?? ''
    if (shares.length === 0 && !before.startsWith(this.#header)) return before
    const text = this.#header + this.gateway.render(shares, this.#main())
    if (this.#unconfirmed && shares.length > 0) this.#outdated ??= before
    this.#unconfirmed = false
    if (text !== before) {
      this.#outdated ??= before
      replaceFile(includeFile, text, MODE)
      // Ganesha does not start if a power failure keeps the include line and loses the file.
      syncDirectory(dirname(includeFile))
    }
    if (shares.length > 0 && existsSync(mainFile) && !this.included) {
      this.#outdated ??= before
      appendFileSync(mainFile, `\n${includeLine}\n`, { flush: true })
    }
    return text
  }

  #main(): string {
    return readIfPresent(this.gateway.mainFile) ?? ''
  }
}
