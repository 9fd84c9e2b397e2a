type_js() {
  cat - "$1" >main.js <<'JS'
import http from 'node:http'
import { Node } from 'clustor'
import { httpErrorOf } from 'clustor/admin'
import { Gate, SharedPort } from 'clustor/service'
const members = { n1: { listen: '127.0.0.1:26021', clientListen: '127.0.0.1:26031' } }
const node = await Node.open({ cluster: 'shop', nodeId: 'n1', dataDir: 'data', members })
const listOrders = () => 'two orders'
JS
  echo "console.log('ready')" >>main.js
  keep_running node main.js
}
type_next
prints 'two orders' curl -s 127.0.0.1:8443/orders
prints 403 curl -s -w '%{http_code}' -H 'Origin: http://page.test' 127.0.0.1:8443/orders
