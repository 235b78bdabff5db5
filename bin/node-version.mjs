// Ends the process if Node is too old. npm only warns of that, and the programs would fail later and obscurely.
export const NODE_MAJOR_MIN = 26

if (Number.parseInt(process.versions.node, 10) < NODE_MAJOR_MIN) {
  process.stderr.write(
    `Ashlar needs Node ${NODE_MAJOR_MIN} or later, but ${process.execPath} is Node ${process.versions.node}.\n`,
  )
  process.exit(1)
}
