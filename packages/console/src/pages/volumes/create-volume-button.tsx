/** The link to the wizard. Hidden from read-only callers. */

import { Button } from '@mantine/core'
import { Plus } from 'lucide-react'
import { Link } from 'wouter'
import { useIsAdmin } from '../../api/session.ts'

export function CreateVolumeButton() {
  if (!useIsAdmin()) return null
  return (
    <Button component={Link} href="/create-volume" leftSection={<Plus size={16} />}>
      Create volume
    </Button>
  )
}
