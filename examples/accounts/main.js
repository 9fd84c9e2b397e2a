// One process of the service: `node main.js NAME [DIRECTORY]`, with NAME one of the members below.
import { createServer } from 'node:http'
import { Node } from 'clustor'
import { defineDatabase, sqlClient } from 'clustor/sqlite'
import { drizzle } from 'drizzle-orm/libsql/http'
import { createApp } from './app.js'

const { FIRST_PORT = 26021, FIRST_HTTP_PORT = 8080, AUTH_SECRET: secret } = process.env
if (!secret) throw new Error('set AUTH_SECRET to the same random text for all processes')
const address = (offset) => `127.0.0.1:${Number(FIRST_PORT) + offset}`
const members = {
  n1: { listen: address(0), clientListen: address(10) },
  n2: { listen: address(1), clientListen: address(11) },
  n3: { listen: address(2), clientListen: address(12) },
}
const [nodeId = 'n1', directory = 'data'] = process.argv.slice(2)

const accounts = defineDatabase({ migrations: new URL('drizzle', import.meta.url) })
const dataDir = `${directory}/${nodeId}`
const node = await Node.open({
  cluster: 'accounts',
  nodeId,
  dataDir,
  members,
  machines: { accounts },
})
const handle = await node.replicate('default', accounts)
const db = drizzle({ client: sqlClient(handle) })

const port = Number(FIRST_HTTP_PORT) + Object.keys(members).indexOf(nodeId)
const baseURL = `http://127.0.0.1:${port}`
createServer(createApp(db, { baseURL, secret })).listen(port, '127.0.0.1', () =>
  console.log(`${nodeId} answers at ${baseURL}`),
)
