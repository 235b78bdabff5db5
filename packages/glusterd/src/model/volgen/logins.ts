/** The options by which bricks and gateways recognize the pool's own clients. */

import type { Volume } from '../volume/volume.ts'
import type { NodeDraft } from './draft.ts'

export function setHealGeneration(node: NodeDraft, { healGeneration }: Volume): void {
  if (healGeneration !== undefined) node.set('heal-generation', healGeneration)
}

/** The volume's own credentials, by which trusted clients are known. */
export function setLogin(server: NodeDraft, volume: Volume, path: string): void {
  server.set(`auth.login.${path}.allow`, volume.username)
  server.set(`auth.login.${volume.username}.password`, volume.password)
  server.set('auth-path', path)
}
