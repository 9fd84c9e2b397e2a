/** `npm run sim:scale`: how a node's messages and memory grow with its cluster (docs/explanation/scale.md). */
import { measure } from './measure.js'

const usage = 'npm run sim:scale -- NODES PARTITIONS, with 3 or more nodes and 1 or more partitions'

const counts = process.argv.slice(2).map(Number)
const [nodeCount = 0, partitionCount = 0] = counts
const { gc } = globalThis
const isValid =
  counts.length === 2 && counts.every(Number.isSafeInteger) && nodeCount >= 3 && partitionCount >= 1
if (!isValid || gc === undefined) {
  console.error(`usage: ${usage}`)
  process.exit(2)
}

const figures = await measure({ nodeCount, partitionCount }, () => gc())
console.log(`${nodeCount} nodes, ${partitionCount} partitions of three replicas`)
for (const [name, value] of Object.entries(figures))
  console.log(`${value.toFixed(1).padStart(10)}  ${name}`)
