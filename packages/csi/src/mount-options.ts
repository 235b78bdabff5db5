/** The mount options that a StorageClass or a PersistentVolume may have. */

import { invalid, quoted } from './grpc/status.ts'

/** The mount helper's parser: returns the flags of glusterfs, and throws for a wrong option. */
export type OptionParser = (options: readonly string[]) => readonly string[]

/** The others name a file of the node, lead out of the directory, evade the quota, or are the driver's. */
const ALLOWED_FLAGS = new Set([
  'acl',
  'noacl',
  'attribute-timeout',
  'auto-invalidation',
  'background-qlen',
  'capability',
  'congestion-threshold',
  'direct-io-mode',
  'enable-ino32',
  'entry-timeout',
  'fopen-keep-cache',
  'fuse-mountopts',
  'gid-timeout',
  'kernel-writeback-cache',
  'log-level',
  'lru-limit',
  'negative-timeout',
  'reader-thread-count',
  'recover-resend',
  'require-tls',
  'selinux',
  'use-readdirp',
  'volfile-max-fetch-attempts',
])

/** Throws INVALID_ARGUMENT. */
export function mountFlags(parse: OptionParser, options: readonly string[]): readonly string[] {
  for (const option of options) {
    const problem = optionProblem(parse, option)
    if (problem !== undefined) throw invalid(problem)
  }
  return parse(options)
}

export function optionProblem(parse: OptionParser, option: string): string | undefined {
  try {
    const allowed = parse([option]).every(flag => ALLOWED_FLAGS.has(flag.replace(/^--|=.*/gs, '')))
    return allowed ? undefined : `the mount option ${quoted(option)} is not allowed in Kubernetes`
  } catch (error) {
    return (error as Error).message
  }
}
