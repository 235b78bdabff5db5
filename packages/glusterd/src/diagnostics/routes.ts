/** HTTP routes of the diagnostic commands. */

import type { Api } from '../api/routes.ts'
import type { CommandContext } from '../command-context.ts'

export function diagnosticRoutes(_api: Api, _context: CommandContext): void {}
