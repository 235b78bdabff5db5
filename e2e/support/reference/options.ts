/** The option reference, from glusterd's table of keys and the translators' option schemas. */

import type { OptionSpec } from '@ashlar/core'
import { xlators } from '@ashlar/host'
import { OPTION_DOCS } from '../../../packages/glusterd/src/model/options/docs.ts'
import type { OptionRow } from '../../../packages/glusterd/src/model/options/row.ts'
import { type Support, supportOf } from '../../../packages/glusterd/src/model/options/support.ts'
import { OPTION_TABLE } from '../../../packages/glusterd/src/model/options/table.ts'
import { code, page, table } from './markdown.ts'

/** Keys from which glusterd computes the name of the translator's option. */
const APPLIED_BY_GLUSTERD = /^(auth\.(allow|reject)|diagnostics\.(brick|client)-log-level)$/

/** Where the translator's behaviour without the key is not what `volume get` prints for it. */
const EFFECTIVE_DEFAULTS: Readonly<Record<string, string>> = {
  'cluster.quorum-type': '`auto`; on replica 2 `none`',
  'cluster.shd-max-threads': '`16`',
  'disperse.shd-max-threads': '`8`',
}

/** True if the key adds the translator to the graph or removes it. */
function isSwitch({ toggle, handler, xlator }: OptionRow): boolean {
  return toggle === true || (handler !== undefined && xlator.startsWith('performance/'))
}

/** Undefined if no translator of this release takes the key. */
function descriptionOf(row: OptionRow): string | undefined {
  const definition = xlators.get(row.xlator)
  if (definition === undefined || supportOf(row.key) !== 'works') return undefined
  const spec: OptionSpec | undefined = definition.options[row.option]
  if (spec !== undefined) return [spec.doc, spec.details ?? []].flat().join(' ')
  return APPLIED_BY_GLUSTERD.test(row.key) || isSwitch(row) ? OPTION_DOCS[row.key] : undefined
}

function valuesOf({ values, kind, min, max, toggle }: OptionRow): string {
  if (values !== undefined) return values.join(', ')
  const bounds = [min === undefined ? '' : `≥ ${min}`, max === undefined ? '' : `≤ ${max}`]
  return [kind ?? (toggle === true ? 'bool' : ''), ...bounds].filter(Boolean).join(', ')
}

function listByPrefix(keys: readonly string[]): string {
  const prefixOf = (key: string): string => key.slice(0, key.indexOf('.'))
  return [...new Set(keys.map(prefixOf))]
    .map(prefix => keys.filter(key => prefixOf(key) === prefix))
    .map(group => `- ${group.map(code).join(', ')}`)
    .join('\n')
}

export function optionReference(): string {
  const sections = new Map<string, string[][]>()
  const described = new Set<string>()
  for (const row of OPTION_TABLE) {
    const description = descriptionOf(row)
    // The `nfs` keys configure GlusterFS's NFS server, which Ashlar does not have.
    if (description === undefined || row.key.startsWith('performance.nfs.')) continue
    described.add(row.key)
    const cells = [
      code(row.key),
      EFFECTIVE_DEFAULTS[row.key] ?? code(row.mapDefault ?? row.default ?? ''),
      valuesOf(row),
    ]
    sections.set(row.xlator, [...(sections.get(row.xlator) ?? []), [...cells, description]])
  }
  const others = new Set(OPTION_TABLE.map(({ key }) => key).filter(key => !described.has(key)))
  const listOf = (support: Support): string =>
    listByPrefix(
      [...others]
        .filter(key => supportOf(key) === support && !key.startsWith('performance.nfs.'))
        .sort(),
    )
  return page(
    'Volume options',
    'Change an option with `gluster volume set VOL KEY VALUE`, read it with `gluster volume get VOL KEY`, and restore\n' +
      'its default with `gluster volume reset VOL KEY`. Changes apply to running bricks and mounts. Sizes take a unit\n' +
      '(`256MB`); times are in seconds. `volume create` sets some options itself: `gluster volume info` lists them.',
    ...[...sections.keys()]
      .sort()
      .map(
        type =>
          `## ${type}\n\n${table(['Key', 'Default', 'Values', 'Description'], sections.get(type) ?? [])}`,
      ),
    '## Keys of glusterd',
    'glusterd applies these keys itself, or when it generates volfiles.',
    listOf('works'),
    '## Keys without effect',
    'These keys tune something that Ashlar lacks or does differently. `volume set` stores them and prints a notice on\n' +
      'standard error. GlusterFS clients of the volume still obey them.',
    listOf('no-effect'),
    '## Refused keys',
    'These keys enable a feature that Ashlar lacks. `volume set` accepts only the value that leaves the feature off, and\n' +
      'refuses a group that contains one as a whole. On a volume adopted from GlusterFS, `volume reset VOL KEY force`\n' +
      'removes such a key.',
    listOf('missing'),
  )
}
