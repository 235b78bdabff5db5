/** glusterd.vol, which glusterd and the tools of its server read. */

import { parseVolfile } from './volfile.ts'

export const DEFAULT_SETTINGS_FILE = '/etc/glusterfs/glusterd.vol'

/** The options of the file's one `mgmt/glusterd` translator. Throws for any other text. */
export function managementOptions(text: string): Map<string, string> {
  const [node, second] = parseVolfile(text).nodes.filter(({ type }) => type === 'mgmt/glusterd')
  if (node === undefined) throw new Error('it has no volume of type mgmt/glusterd')
  if (second !== undefined)
    throw new Error(`the volumes '${node.name}' and '${second.name}' both have type mgmt/glusterd`)
  return new Map(node.options)
}
