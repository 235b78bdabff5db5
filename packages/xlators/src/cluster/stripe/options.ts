/** The options of cluster/stripe. They apply to new files; a file keeps its geometry for life. */

import { defineOptions, globRegExp, OptionError, parseSize } from '@ashlar/core'

const BLOCK_BYTES_DEFAULT = 128 * 1024
const BLOCK_BYTES_MAX = 1024 ** 3

export const stripeOptions = defineOptions({
  'block-size': {
    kind: 'string',
    default: '128KB',
    doc: 'Block size of new files: a comma-separated list of SIZE or PATTERN:SIZE.',
  },
  coalesce: { kind: 'bool', default: 'on', doc: 'Store the blocks of a piece back to back.' },
})

export interface BlockSizeRule {
  /** Matched against the path within the volume; undefined for the default size. */
  readonly pattern: RegExp | undefined
  readonly bytes: number
}

/** Parses `block-size`. Throws OptionError. */
export function parseStripeBlockSizes(text: string): BlockSizeRule[] {
  return text.split(',').map(item => {
    const colon = item.lastIndexOf(':')
    const size = item.slice(colon + 1)
    const bytes = parseSize(size)
    if (bytes === undefined || bytes < 1 || bytes > BLOCK_BYTES_MAX)
      throw new OptionError(`'${size}' is not a stripe block size of at most 1GB`)
    return { pattern: colon === -1 ? undefined : globRegExp(item.slice(0, colon)), bytes }
  })
}

/** The size of the first pattern that matches, or else the last default size. */
export function blockSizeFor(rules: readonly BlockSizeRule[], path: string): number {
  const rule =
    rules.find(({ pattern }) => pattern?.test(path) === true) ??
    rules.findLast(({ pattern }) => pattern === undefined)
  return rule?.bytes ?? BLOCK_BYTES_DEFAULT
}
