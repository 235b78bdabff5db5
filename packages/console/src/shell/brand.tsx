/** The logo and the name. */

import { Group, Text } from '@mantine/core'
import logo from './logo.svg'

export function Brand({ size }: { size: number }) {
  return (
    <Group gap={size / 2.6} wrap="nowrap">
      <img src={logo} alt="" width={size} height={size} />
      <Text fz={size * 0.75} fw={680} lts="-0.02em">
        Ashlar
      </Text>
    </Group>
  )
}
