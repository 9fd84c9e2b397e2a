// One process of the job queue: `node dist/main.js NAME [DIRECTORY]`, with NAME one of the members below.
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import type { IncomingMessage, ServerResponse } from 'node:http'
import { text } from 'node:stream/consumers'
import { Node } from 'clustor'
import { jsonLine } from 'clustor/service'
import { queue } from './queue.js'
import { work } from './worker.js'

const { FIRST_PORT = 26021, FIRST_HTTP_PORT = 8080 } = process.env
const address = (offset: number): string => `127.0.0.1:${Number(FIRST_PORT) + offset}`
const members = {
  n1: { listen: address(0), clientListen: address(10) },
  n2: { listen: address(1), clientListen: address(11) },
  n3: { listen: address(2), clientListen: address(12) },
}
const [nodeId = 'n1', directory = 'data'] = process.argv.slice(2)
const dataDir = `${directory}/${nodeId}`
const node = await Node.open({ cluster: 'jobs', nodeId, dataDir, members, machines: { queue } })
const jobs = await node.replicate('jobs', queue)
jobs.whileLeader(({ term }) => console.log(`${nodeId} leads in term ${term}`))

const page = readFileSync(new URL('../page.html', import.meta.url))
const nameBytesMax = 200

async function answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
  const route = `${request.method} ${request.url}`
  if (route === 'GET /') response.writeHead(200, { 'content-type': 'text/html' }).end(page)
  else if (route === 'GET /live') await stream(response)
  else if (route !== 'POST /jobs') response.writeHead(404).end('use /, /live or /jobs\n')
  else if (!isNameSized(request)) response.writeHead(400).end(`send 1 to ${nameBytesMax} bytes\n`)
  else {
    const idempotencyKey = request.headers['idempotency-key']?.toString()
    const id = await jobs.commands.add(await text(request), { idempotencyKey })
    response.writeHead(201).end(`${id}\n`)
  }
}

function isNameSized({ headers }: IncomingMessage): boolean {
  const bytes = Number(headers['content-length'])
  return bytes > 0 && bytes <= nameBytesMax
}

/** Server-sent events. A slow browser skips results; it holds nobody up. */
async function stream(response: ServerResponse): Promise<void> {
  const closed = new AbortController()
  const { signal } = closed
  response.on('close', () => closed.abort())
  response.writeHead(200, { 'content-type': 'text/event-stream' })
  for await (const rows of jobs.live.newest(undefined, { signal })) {
    if (!response.write(`data: ${jsonLine(rows)}\n\n`)) await once(response, 'drain', closed)
  }
}

const port = Number(FIRST_HTTP_PORT) + Object.keys(members).indexOf(nodeId)
createServer((request, response) => {
  answer(request, response).catch((error: unknown) => {
    if (response.headersSent) response.destroy()
    else response.writeHead(503).end(`${String(error)}\n`)
  })
}).listen(port, '127.0.0.1', () => console.log(`${nodeId} answers at http://127.0.0.1:${port}/`))

await work(jobs, nodeId)
