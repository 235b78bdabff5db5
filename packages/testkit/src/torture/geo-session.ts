/** GeoSession: geo-replication from one Site to another. */

import { eventually } from './broken-promise.ts'
import type { Site } from './site.ts'

export class GeoSession {
  readonly primary: Site
  readonly secondary: Site

  constructor(primary: Site, secondary: Site) {
    this.primary = primary
    this.secondary = secondary
  }

  command(words: string): Promise<string> {
    const { first, volume } = this.secondary
    return this.primary.gluster(`volume geo-replication VOL ${first.name}::${volume} ${words}`)
  }

  async pair(): Promise<void> {
    await this.secondary.gluster('api enable')
    const printed = await this.secondary.gluster('volume geo-replication VOL invite')
    await this.command(`accept ${printed.trim().split('\n').at(-1)}`)
  }

  async checkpoint(): Promise<void> {
    await this.command('config checkpoint now')
    await eventually('a checkpoint completes', async () => {
      type View = { sessions: { checkpoint: { completed: string | null } | null }[] }
      const { first, volume } = this.primary
      const { sessions } = await first.get<View>(`/geo-replication?volume=${volume}`)
      return typeof sessions[0]?.checkpoint?.completed === 'string'
        ? []
        : [JSON.stringify(sessions)]
    })
  }

  /** A planned failover. Returns the session in the other direction, which `failBack` starts. */
  async failOver(): Promise<GeoSession> {
    await this.checkpoint()
    await this.command('stop')
    await this.secondary.gluster('volume geo-replication VOL promote')
    return new GeoSession(this.secondary, this.primary)
  }

  async failBack(): Promise<void> {
    await this.pair()
    await this.command('failback')
  }
}
