/** Checks of the fields that several calls have. They throw INVALID_ARGUMENT. */

import type * as z from 'zod'
import { AccessMode, type Capability } from './grpc/services.ts'
import { invalid, quoted } from './grpc/status.ts'

/** Keys that kubelet and the sidecars add. */
const KUBERNETES_KEY = /^(csi\.storage\.k8s\.io|storage\.kubernetes\.io)\//

export function required<T>(field: string, value: T | null): T {
  if (value === null || value === '' || (Array.isArray(value) && value.length === 0))
    throw invalid(`${field} is missing`)
  return value
}

/** Why the driver cannot offer it; undefined if it can. */
export function capabilityProblem({ block, mount, accessMode }: Capability): string | undefined {
  if (block !== null) return 'volumeMode Block is not supported: a volume is a directory'
  if (mount === null) return 'the volume capability has no access type'
  if (!['', 'glusterfs'].includes(mount.fsType))
    return `fsType ${quoted(mount.fsType)} is not supported: leave it out`
  const mode = accessMode?.mode ?? 0
  return Object.values(AccessMode).includes(mode)
    ? undefined
    : `access mode ${mode} is not supported`
}

export function checkCapability(given: Capability | null): {
  options: readonly string[]
  readOnly: boolean
} {
  const capability = required('volume_capability', given)
  const problem = capabilityProblem(capability)
  if (problem !== undefined) throw invalid(problem)
  const mode = capability.accessMode?.mode
  return {
    options: capability.mount?.mountFlags ?? [],
    readOnly:
      mode === AccessMode.SINGLE_NODE_READER_ONLY || mode === AccessMode.MULTI_NODE_READER_ONLY,
  }
}

export function ownKeys(map: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(map).filter(([key]) => !KUBERNETES_KEY.test(key)))
}

/** `noun` is what a user calls a key of the map. */
export function parseMap<T>(
  noun: string,
  schema: z.ZodType<T>,
  map: Readonly<Record<string, string>>,
): T {
  const result = schema.safeParse(ownKeys(map))
  if (result.success) return result.data
  const problems = result.error.issues.map(issue => {
    if (issue.code === 'unrecognized_keys')
      return `the ${noun} ${issue.keys.map(quoted).join(', ')} is not known`
    const key = String(issue.path[0])
    const value = map[key]
    return `the ${noun} ${key} ${value === undefined ? 'is missing' : `${quoted(value)} ${issue.message}`}`
  })
  throw invalid(problems.join('; '))
}
