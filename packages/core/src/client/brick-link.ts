/** BrickLink: the connection to a brick, as the failover of its replica or disperse set controls it. */

/** What has happened on a connection since the previous sample. */
export interface LinkSample {
  /** No call was made, and none is outstanding. */
  readonly idle: boolean
  /** A call is outstanding, and the brick has neither sent nor taken any data. */
  readonly silent: boolean
  /** A call has outlasted two samples. `lock`: only applications' blocking locks, which may wait for ever. */
  readonly overdue: 'fop' | 'lock' | undefined
}

export interface Dropout {
  /** The name of the brick's protocol/client, which is its id in the volume. */
  readonly brick: string
  /** How often the client has dropped it without a long pause in between. */
  readonly drops: number
  /** How long the client had waited for it, and how long the rest of its set took to reply. */
  readonly latencyMs: number
  readonly setLatencyMs: number
}

export interface LinkEvents {
  /** The first call since `sleep`. */
  woken(): void
  /** The brick has revoked this client's locks. It is about to be reported as down, and then as up. */
  fenced(): void
  /** The brick is about to stop. It waits briefly until this resolves. */
  stopping(): Promise<void>
}

export interface BrickLink {
  readonly host: string
  /** `failover-timeout`; 0 if that is off, or if the brick lacks the liveness program. */
  readonly timeoutMs: number
  /** How long a call would wait for a silent brick without failover. */
  readonly patienceMs: number
  /** As of the last probe: how long the disk has made no progress, and the round-trip time. */
  readonly stalledMs: number
  readonly latencyMs: number
  /** The brick has admitted the client, which is reopening its files. */
  readonly isReopening: boolean
  /** The brick is one of a pair, and may be stale without knowing. The client must not use it alone. */
  readonly needsPartner: boolean
  /** Calls `failed` once, when the next attempt to connect has failed; immediately if none is due. Replaces an earlier call. */
  onFailedAttempt(failed: () => void): void
  /** Without this call the link sends no probes, and the brick never fences it. */
  attach(events: LinkEvents): void
  sample(): LinkSample
  sleep(): void
  /** Does nothing while a probe is outstanding. */
  probe(testsDisk: boolean): void
  /** Disconnects until `reconnect`. */
  drop(): void
  reconnect(): void
  /** Ends the pause before the next attempt to connect. A dropped brick stays disconnected. */
  retryNow(): void
  /** Reports another brick of the set to this one, for health. */
  report(dropout: Dropout): void
}
