/** The Identity service, which the controller and the node plug-in both serve. */

import { VERSION } from '@ashlar/core'
import { Expansion, type Handlers, PluginService } from './grpc/services.ts'

/** Every PersistentVolume stores it, so it can never change. */
export const DRIVER_NAME = 'csi.ashlar'

export const IDENTITY: Handlers<'csi.v1.Identity'> = {
  GetPluginInfo: () => ({ name: DRIVER_NAME, vendorVersion: VERSION }),
  GetPluginCapabilities: () => ({
    capabilities: [
      { service: { type: PluginService.CONTROLLER_SERVICE } },
      { volumeExpansion: { type: Expansion.ONLINE } },
    ],
  }),
  Probe: () => ({}),
}
