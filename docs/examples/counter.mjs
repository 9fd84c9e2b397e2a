// Run in three terminals: node counter.mjs n1, node counter.mjs n2, node counter.mjs n3
import { setTimeout } from 'node:timers/promises'
import { defineMachine, memory, Node } from 'clustor'

const counter = defineMachine({
  storage: memory(),
  initial: () => ({ total: 0 }),
  commands: { add: (state, amount) => (state.total += amount) },
  queries: { total: (state) => state.total },
})

const nodeId = process.argv[2]
const at = (offset) => `127.0.0.1:${Number(process.env.FIRST_PORT ?? 26041) + offset}`
const members = {
  n1: { listen: at(0), clientListen: at(3) },
  n2: { listen: at(1), clientListen: at(4) },
  n3: { listen: at(2), clientListen: at(5) },
}
const dataDir = `data/shop/${nodeId}`
const node = await Node.open({ cluster: 'shop', nodeId, dataDir, members, machines: { counter } })
const orders = await node.replicate('orders', counter) // creates the partition, or opens it

orders.whileLeader(({ signal, term }) => {
  console.log(`leader in term ${term}`) // the term is a fencing token
  signal.onabort = () => console.log('no longer leader')
})

while (true) {
  const after = await orders.commands.add(5) // on any node: forwarded, applied exactly once
  const total = await orders.queries.total() // on any node: linearizable
  console.log(`added 5 to make ${after}; the total is ${total}`)
  await setTimeout(200)
}
