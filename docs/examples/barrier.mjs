// Activates a new version of some rules once the partition has prepared it: node barrier.mjs
import { KeyValueMachine, Node } from 'clustor'

const node = await Node.open({
  cluster: 'shop',
  nodeId: 'n1',
  dataDir: 'data/barrier',
  listen: `127.0.0.1:${process.env.FIRST_PORT ?? 26041}`,
  clientListen: 'none',
  machines: { store: () => new KeyValueMachine() },
})
await node.whenOpen('default')
const { control } = node

const barrier = { id: 'rules', bundle: 'rules-v2' }
const limits = { threshold: 1, deadlineMs: Date.now() + 60_000, windowMs: 30_000 }
await control.raiseBarrier({ ...barrier, ...limits, partitions: ['default'] })
console.log(control.barriers()[0].state) // Pending

// Every node reports its own replicas.
const progress = { state: 'Ready', checkpointIndex: 1, readyRatio: 1 }
await control.warmup({ partition: 'default', bundle: barrier.bundle, ...progress })
await control.passBarrier(barrier)
console.log(control.barriers()[0].state) // Passed

await node.keyValue('default').put('active-rules', barrier.bundle)
await control.finishBarrier(barrier)
await node.close()
