# The blocks are one program, on a cluster of one node. Each endless loop runs beside the other, and the event ends both.
cat "${blocks[0]}" - >main.js <<'JS'
import { Node } from 'clustor'
const members = { n1: { listen: '127.0.0.1:26021', clientListen: '127.0.0.1:26031' } }
const node = await Node.open({ cluster: 'shop', nodeId: 'n1', dataDir: 'data', members, machines: { shop } })
const orders = await node.replicate('orders', shop)
await orders.commands.order('a')
const render = (count) => count === 1 && orders.commands.pay('a')
const [loadPosition, savePosition] = [() => undefined, () => process.exit()]
const notify = (event) => console.log(JSON.stringify(event))
JS
for block in "${blocks[@]:1}"; do echo ";(async () => { $(<"$block") })()" >>main.js; done
blocks=()
prints '{"paid":"a"}' node main.js
