clustor dev
clustor partitions create orders
clustor put balance 50 --partition orders
# The subscription would never end by itself.
type_js() {
  cat - "$1" >main.js <<'JS'
import { Client } from 'clustor/client'
const connected = await Client.connect({ endpoints: ['127.0.0.1:26031'] })
const store = connected.keyValue('orders')
const client = {
  history: (partition) => connected.history(partition),
  async *subscribe(...request) {
    for await (const entry of connected.subscribe(...request)) return yield entry
  },
}
let cursor = { from: 1 }
const handle = (payload) => console.log(Buffer.from(payload).toString())
JS
  echo 'await connected.close()' >>main.js
  prints balance node main.js
}
type_next
prints 100 clustor get balance --partition orders
