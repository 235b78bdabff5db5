/** The part of `snapshot status volume` that shows what the snapshots hold together. */

import { sizeText, type SnapshotSpace } from '@ashlar/contract'
import { table } from '../management/output.ts'
import { element, type XmlElement } from '../xml.ts'

export function spaceLines({ volume, heldBytes, estimated, snapshots }: SnapshotSpace): string[] {
  const head = `Space held by all snapshots of ${volume} :`
  if (heldBytes === null) return [`${head} unknown, because no brick of a set could be measured`]
  const about = estimated ? 'about ' : ''
  return [
    `${head} ${about}${sizeText(heldBytes)}`,
    '',
    ...table([
      ['Snapshot', 'Freed by deleting it and all older ones'],
      ...snapshots.map(({ name, freedBytes }) => [name, about + sizeText(freedBytes)]),
    ]),
  ]
}

export function spaceElement({ heldBytes, estimated, snapshots }: SnapshotSpace): XmlElement {
  return element('space', [
    element('heldBytes', heldBytes ?? 'N/A'),
    element('estimated', Number(estimated)),
    ...snapshots.map(({ name, freedBytes }) =>
      element('upTo', [element('name', name), element('freedBytes', freedBytes ?? 'N/A')]),
    ),
  ])
}
