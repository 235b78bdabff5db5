/**
 * The directory of the built web console. This module is as deep as the bundles in
 * packages/cli/programs, so the relative path is valid in the source, in dist and in a bundle.
 */

import { fileURLToPath } from 'node:url'

export const CONSOLE_DIRECTORY = fileURLToPath(new URL('../../console/dist', import.meta.url))
