/** Turns PersistentVolumes of Kubernetes' removed GlusterFS plug-in into static volumes of this driver. */

import { parseAllDocuments } from 'yaml'
import * as z from 'zod'
import { DRIVER_NAME } from './identity.ts'
import { type OptionParser, optionProblem } from './mount-options.ts'
import { parseStaticSource } from './stores.ts'

const OPTIONS_ANNOTATION = 'volume.beta.kubernetes.io/mount-options'
const DROPPED_ANNOTATIONS = new Set([
  OPTIONS_ANNOTATION,
  'pv.kubernetes.io/provisioned-by',
  'kubectl.kubernetes.io/last-applied-configuration',
])

const strings = z.record(z.string(), z.string())
const metadata = z.object({
  name: z.string(),
  namespace: z.string().optional(),
  labels: strings.optional(),
  annotations: strings.default({}),
})
const addresses = z.array(z.object({ ip: z.string() })).default([])
const endpointsSchema = z.object({
  metadata,
  subsets: z.array(z.object({ addresses, notReadyAddresses: addresses })).default([]),
})
const volumeSchema = z.object({
  metadata,
  spec: z.looseObject({
    glusterfs: z.object({
      endpoints: z.string(),
      endpointsNamespace: z.string().optional(),
      path: z.string(),
      readOnly: z.boolean().optional(),
    }),
    accessModes: z.array(z.string()),
    mountOptions: z.array(z.string()).default([]),
    claimRef: z
      .object({
        apiVersion: z.string().optional(),
        kind: z.string().optional(),
        namespace: z.string(),
        name: z.string(),
        uid: z.string().optional(),
      })
      .optional(),
    persistentVolumeReclaimPolicy: z.string().default('Retain'),
  }),
})
const manifestSchema = z.looseObject({ kind: z.string(), spec: z.looseObject({}).optional() })
const listSchema = z.object({ items: z.array(z.unknown()) })

type Manifest = z.output<typeof manifestSchema>
type OldVolume = z.output<typeof volumeSchema>
type Endpoints = z.output<typeof endpointsSchema>

/** Takes manifests as YAML or JSON, and returns a Kubernetes List. Throws unless it can convert every GlusterFS volume. */
export function convertVolumes(
  text: string,
  parse: OptionParser,
  warn: (warning: string) => void,
): object {
  const items = explained('the input is not Kubernetes manifests in YAML or JSON', () =>
    manifestsIn(text),
  )
  const endpoints = items
    .filter(({ kind }) => kind === 'Endpoints')
    .map(item => explained(nameOf(item), () => endpointsSchema.parse(item)))
  const volumes = items
    .filter(({ kind, spec }) => kind === 'PersistentVolume' && spec?.['glusterfs'] !== undefined)
    .map(item => {
      const name = nameOf(item)
      return explained(name, () =>
        convert(volumeSchema.parse(item), endpoints, parse, text => warn(`${name}: ${text}`)),
      )
    })
  if (volumes.length === 0) throw new Error('the input has no PersistentVolume of type glusterfs')
  return { apiVersion: 'v1', kind: 'List', items: volumes }
}

/** Each document is a manifest, a List of them, or empty. */
function manifestsIn(text: string): Manifest[] {
  // Kubernetes reads YAML 1.1, in which `yes` is true, but leaves dates as text.
  const documents = parseAllDocuments(text, {
    version: '1.1',
    customTags: tags =>
      tags.filter(tag => typeof tag === 'string' || !tag.tag.endsWith(':timestamp')),
  })
  return documents.flatMap(document => {
    if (document.errors[0] !== undefined) throw document.errors[0]
    // Kubernetes takes a key without a value for absent.
    const value: unknown = document.toJS({
      reviver: (key, member) => (member === null && key !== '' ? undefined : member),
    })
    const items = listSchema.safeParse(value).data?.items ?? (value === null ? [] : [value])
    return items.map(item => manifestSchema.parse(item))
  })
}

function nameOf(item: Manifest): string {
  return metadata.pick({ name: true }).safeParse(item['metadata']).data?.name ?? `a ${item.kind}`
}

function convert(
  old: OldVolume,
  endpoints: readonly Endpoints[],
  parse: OptionParser,
  warn: (warning: string) => void,
): object {
  const { name, labels, annotations } = old.metadata
  const { glusterfs, ...spec } = old.spec
  if (spec.persistentVolumeReclaimPolicy !== 'Retain')
    warn(
      `change its reclaim policy from ${spec.persistentVolumeReclaimPolicy} to Retain before you delete it`,
    )
  const servers = new Set(serversOf(old, endpoints))
  const mountOptions: string[] = []
  let port: string | undefined
  // The annotation overrides the field, as in kubelet.
  const options = annotations[OPTIONS_ANNOTATION] ?? spec.mountOptions.join(',')
  for (const option of options.match(/(?:"[^"]*"|[^,\s])+/g) ?? []) {
    const problem = optionProblem(parse, option)
    if (problem === undefined) mountOptions.push(option)
    else if (/^(volfile-)?server-port=/.test(option)) port = valueOf(option)
    else if (/^backup-?volfile-server/.test(option))
      for (const flag of parse([option])) servers.add(valueOf(flag).replace(/[[\]]/g, ''))
    else if (option.startsWith('subdir-mount=')) glusterfs.path += `/${valueOf(option)}`
    else warn(`${problem}, and is left out`)
  }
  const [volume = '', ...below] = glusterfs.path.split('/').filter(part => part !== '')
  const volumeAttributes = {
    servers: [...servers].join(','),
    volume,
    path: `/${below.join('/')}`,
    ...(port !== undefined && { port }),
  }
  parseStaticSource(volumeAttributes)
  const kept = Object.entries(annotations).filter(([key]) => !DROPPED_ANNOTATIONS.has(key))
  return {
    apiVersion: 'v1',
    kind: 'PersistentVolume',
    metadata: { name, labels, annotations: Object.fromEntries(kept) },
    spec: {
      ...spec,
      // kubelet sends the driver only the first mode.
      accessModes: spec.accessModes.toSorted(
        (a, b) => Number(a === 'ReadOnlyMany') - Number(b === 'ReadOnlyMany'),
      ),
      mountOptions,
      persistentVolumeReclaimPolicy: 'Retain',
      csi: {
        driver: DRIVER_NAME,
        volumeHandle: name,
        readOnly: glusterfs.readOnly,
        volumeAttributes,
      },
    },
  }
}

function serversOf(
  { spec: { glusterfs, claimRef } }: OldVolume,
  endpoints: readonly Endpoints[],
): string[] {
  const namespace = glusterfs.endpointsNamespace ?? claimRef?.namespace
  const [found, other] = endpoints.filter(
    each =>
      each.metadata.name === glusterfs.endpoints &&
      // A manifest can leave its namespace to kubectl.
      (namespace === undefined || (each.metadata.namespace ?? namespace) === namespace),
  )
  const title = `the Endpoints ${namespace ?? '*'}/${glusterfs.endpoints}`
  if (found === undefined) throw new Error(`${title} are not in the input`)
  if (other !== undefined) {
    const isTwice = other.metadata.namespace === found.metadata.namespace
    throw new Error(
      `${title} are in ${isTwice ? 'the input twice' : 'several namespaces'}: pass only one`,
    )
  }
  const all = found.subsets.flatMap(subset => [...subset.addresses, ...subset.notReadyAddresses])
  if (all.length === 0) throw new Error(`${title} have no address`)
  return all.map(({ ip }) => ip)
}

function valueOf(option: string): string {
  return option.slice(option.indexOf('=') + 1)
}

function explained<T>(subject: string, work: () => T): T {
  try {
    return work()
  } catch (error) {
    const reason = error instanceof z.ZodError ? z.prettifyError(error) : (error as Error).message
    throw new Error(`${subject}: ${reason}`, { cause: error })
  }
}
