/** Ashlar's protocol extensions, as translators that split data must treat them. */

export * from './confine.ts'
export * from './registry.ts'
