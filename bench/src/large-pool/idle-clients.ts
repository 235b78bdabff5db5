/** `idle-clients.js COUNT`: connects so many library clients to gv0, prints a line, and stays until its input ends. */

import { connect } from '@ashlar/client'

for (let n = 0; n < Number(process.argv[2]); n++)
  await connect({ server: 'server1', volume: 'gv0' })
process.stdout.write('connected\n')
process.stdin.resume().on('end', () => process.exit(0))
