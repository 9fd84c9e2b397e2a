# The first block is a module. The others are one program, which runs on a cluster of one node.
type_next
cat >main.js <<'JS'
import { defineMachine, memory, Node } from 'clustor'
import { bank } from './bank.mjs'
const [nodeId, dataDir, requestId] = ['n1', 'data', 'request-1']
const members = { n1: { listen: '127.0.0.1:26021', clientListen: '127.0.0.1:26031' } }
JS
type_js() { cat "$1" >>main.js; }
while ((${#blocks[@]} > 0)); do type_next; done
echo 'await node.close()' >>main.js
prints 'insufficient funds 5' node main.js
