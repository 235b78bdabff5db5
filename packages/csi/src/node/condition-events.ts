/**
 * ConditionEvents: reports a volume's condition as events of its claim. kubelet polls the condition,
 * but shows it only with the alpha feature gate CSIVolumeHealth.
 */

import type { Env } from '@ashlar/core'
import * as z from 'zod'
import { DRIVER_NAME } from '../identity.ts'
import type { ClusterApi } from './cluster-api.ts'

/** The API server deletes an event after an hour. */
const REPEAT_MS = 30 * 60_000
/** A target path contains the name of its PersistentVolume. */
const TARGET_PATH = /\/volumes\/kubernetes\.io~csi\/([^/]+)\/mount$/

const boundVolume = z.object({
  spec: z.object({
    claimRef: z.object({ namespace: z.string(), name: z.string(), uid: z.string().optional() }),
  }),
})

export interface Condition {
  readonly abnormal: boolean
  readonly message: string
}

export class ConditionEvents {
  readonly #env: Env
  readonly #nodeId: string
  readonly #api: ClusterApi | undefined
  /** The last warning, by target path. */
  readonly #reported = new Map<string, { readonly message: string; readonly at: number }>()

  /** Without `api`, conditions are only logged. */
  constructor(env: Env, nodeId: string, api: ClusterApi | undefined) {
    this.#env = env
    this.#nodeId = nodeId
    this.#api = api
  }

  /** Never rejects. After a failure, kubelet's next poll repeats the attempt. */
  async report(target: string, condition: Condition): Promise<void> {
    const { clock, log } = this.#env
    const { abnormal, message } = condition
    const last = this.#reported.get(target)
    const isRepeated = last?.message === message && clock.monotonic() - last.at < REPEAT_MS
    if (abnormal ? isRepeated : last === undefined) return
    if (abnormal) this.#reported.set(target, { message, at: clock.monotonic() })
    else this.#reported.delete(target)
    log[abnormal ? 'warning' : 'info']("a volume's condition has changed", { target, message })
    try {
      await this.#post(target, condition)
    } catch (error) {
      this.#reported.delete(target)
      log.warning('an event cannot be created', { reason: (error as Error).message })
    }
  }

  forget(target: string): void {
    this.#reported.delete(target)
  }

  async #post(target: string, { abnormal, message }: Condition): Promise<void> {
    const [, volume] = TARGET_PATH.exec(target) ?? []
    if (this.#api === undefined || volume === undefined) return
    const reply = await this.#api(`/api/v1/persistentvolumes/${encodeURIComponent(volume)}`)
    const { claimRef } = boundVolume.parse(reply).spec
    const now = new Date(this.#env.clock.wall().sec * 1000).toISOString()
    await this.#api(`/api/v1/namespaces/${encodeURIComponent(claimRef.namespace)}/events`, {
      metadata: { generateName: `${claimRef.name}-` },
      involvedObject: { apiVersion: 'v1', kind: 'PersistentVolumeClaim', ...claimRef },
      type: abnormal ? 'Warning' : 'Normal',
      reason: abnormal ? 'VolumeConditionAbnormal' : 'VolumeConditionNormal',
      message: `On node ${this.#nodeId}, ${message}`,
      source: { component: DRIVER_NAME, host: this.#nodeId },
      firstTimestamp: now,
      lastTimestamp: now,
      count: 1,
    })
  }
}
