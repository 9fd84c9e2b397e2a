/** Preload of a node that dies in the middle of a finalize: it has recorded the new gates, and none of them is open yet. */
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'

const { rename } = fs.promises

function gateCount(file: fs.PathLike): number {
  const { belonging } = JSON.parse(fs.readFileSync(file, 'utf8')) as {
    belonging: { gates: string[] }
  }
  return belonging.gates.length
}

fs.promises.rename = async (from, to) => {
  const addsGates = String(to).endsWith('/node.json') && gateCount(from) > gateCount(to)
  await rename(from, to)
  if (addsGates) process.kill(process.pid, 'SIGKILL')
}
syncBuiltinESMExports()
