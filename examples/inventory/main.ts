// One process of the inventory: `node dist/main.js NAME [DIRECTORY]`, with NAME one of the members below.
import { createServer } from 'node:http'
import type { IncomingMessage } from 'node:http'
import { text } from 'node:stream/consumers'
import { ClustorError, Node } from 'clustor'
import { stock } from './stock.js'

const { FIRST_PORT = 26021, FIRST_HTTP_PORT = 8080 } = process.env
const address = (offset: number): string => `127.0.0.1:${Number(FIRST_PORT) + offset}`
const members = {
  n1: { listen: address(0), clientListen: address(10) },
  n2: { listen: address(1), clientListen: address(11) },
  n3: { listen: address(2), clientListen: address(12) },
}
const [nodeId = 'n1', directory = 'data'] = process.argv.slice(2)
const dataDir = `${directory}/${nodeId}`
const node = await Node.open({ cluster: 'shop', nodeId, dataDir, members, machines: { stock } })
const { commands, queries } = await node.replicate('inventory', stock)

type Answer = [status: number, body: unknown]

async function answer(request: IncomingMessage): Promise<Answer> {
  const path = /^\/items(?:\/([^/]+))?$/.exec(request.url ?? '')
  if (path === null) return [404, { error: 'use /items or /items/NAME' }]
  const item = decodeURIComponent(path[1] ?? '')
  if (request.method === 'GET') return [200, await (item ? queries.pieces(item) : queries.all())]
  const pieces = Number(await text(request))
  if (request.method !== 'POST' || !item || !Number.isSafeInteger(pieces)) {
    return [400, { error: 'POST a whole number of pieces to /items/NAME' }]
  }
  const idempotencyKey = request.headers['idempotency-key']?.toString()
  const moved = await commands.move({ item, pieces }, { idempotencyKey })
  return [moved.done ? 200 : 409, moved]
}

/** After a 503 the movement may have been made: repeat it with the same Idempotency-Key. */
const failure = (error: unknown): Answer => [
  error instanceof ClustorError && error.effect !== 'refused' ? 503 : 400,
  { error: String(error) },
]

const port = Number(FIRST_HTTP_PORT) + Object.keys(members).indexOf(nodeId)
createServer((request, response) => {
  const send = ([status, body]: Answer): unknown =>
    response
      .writeHead(status, { 'content-type': 'application/json' })
      .end(`${JSON.stringify(body)}\n`)
  answer(request).catch(failure).then(send, console.error)
}).listen(port, '127.0.0.1', () =>
  console.log(`${nodeId} answers at http://127.0.0.1:${port}/items`),
)
