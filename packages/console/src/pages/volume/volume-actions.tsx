/** The actions in a volume's heading. */

import type { InventoryVolume } from '@ashlar/contract'
import { call } from '../../api/client.ts'
import { ActionMenu } from '../../ui/action-menu.tsx'
import { ChangeButton } from '../../ui/change-button.tsx'
import { DialogButton } from '../../ui/dialogs.tsx'
import { AddBricksDialog, GrowDialog, RebalanceDialog } from './growth-dialogs.tsx'
import { DeleteDialog, RenameDialog, StopDialog } from './life-cycle-dialogs.tsx'

export function VolumeActions({ volume }: { volume: InventoryVolume }) {
  const { name } = volume
  const started = volume.status === 'started'
  const actions = [
    { label: 'Add bricks', dialog: <AddBricksDialog volume={volume} /> },
    {
      label: 'Rebalance',
      dialog: <RebalanceDialog name={name} />,
      disabled: !started || volume.distributeCount < 2,
    },
    { label: 'Rename', dialog: <RenameDialog name={name} />, disabled: started },
    { label: 'Delete', dialog: <DeleteDialog name={name} />, disabled: started },
  ]
  return (
    <>
      <DialogButton variant="default" dialog={<GrowDialog volume={volume} />}>
        Grow
      </DialogButton>
      {started ? (
        <DialogButton variant="default" dialog={<StopDialog name={name} />}>
          Stop
        </DialogButton>
      ) : (
        <ChangeButton
          run={() => call('startVolume', { name, body: {} })}
          done={`${name} is started.`}
        >
          Start
        </ChangeButton>
      )}
      <ActionMenu large label="More actions" actions={actions} />
    </>
  )
}
