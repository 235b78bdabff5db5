/** The space that a snapshot holds on each brick. */

import { sizeText, type SnapshotBrickStatus, type SnapshotMethodName } from '@ashlar/contract'
import { Modal } from '@mantine/core'
import { useSnapshotStatus } from '../../api/queries.ts'
import { type Column, DataTable } from '../../ui/data-table.tsx'
import { useShowDialog } from '../../ui/dialogs.tsx'
import { Loaded } from '../../ui/loaded.tsx'

export const METHODS: Readonly<Record<SnapshotMethodName, string>> = {
  btrfs: 'btrfs snapshot',
  reflink: 'Reflinks',
  copy: 'Full copy',
}

const COLUMNS: Column<SnapshotBrickStatus>[] = [
  { title: 'Brick', cell: ({ brick }) => brick.replace(/\/\.glusterfs\/snapshots\/[^/]+$/, '') },
  {
    title: 'Method',
    cell: ({ method }) => (method === null ? 'Lacks the snapshot' : METHODS[method]),
  },
  {
    title: 'Freed by deleting only it',
    cell: ({ heldBytes, estimated }) =>
      heldBytes === null ? 'Unknown' : `${estimated ? 'About ' : ''}${sizeText(heldBytes)}`,
  },
]

export function SpaceDialog({ name }: { name: string }) {
  const show = useShowDialog()
  return (
    <Modal opened size={720} title={`Space of ${name}`} onClose={() => show(null)}>
      <Loaded query={useSnapshotStatus(name)}>
        {({ bricks }) => (
          <DataTable
            columns={COLUMNS}
            rows={bricks}
            rowKey={({ brick }) => brick}
            empty="No bricks."
          />
        )}
      </Loaded>
    </Modal>
  )
}
