// Sends requests to the admin listener of a node that nobody would write by hand, from one seed:
//   npm run fuzz:http -- --seed 1 --requests 20000        (after a build)
// Methods, paths, headers and bodies are made of what the routes want, and broken. A finding is an answer that blames the node (500), one
// that is no HTTP, or a node that does not answer or has stopped a partition afterwards: the run then ends with exit code 1, and says seed and request.

import { mkdtempSync, rmSync } from 'node:fs'
import net from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { parseArgs } from 'node:util'
import { ownRoutes } from '../dist/src/admin/routes.js'
import { SeededRandom, integerBetween } from '../dist/src/base/random.js'
import { argumentsOf } from '../dist/src/control-plane/call-arguments.js'
import { KeyValueMachine, Node } from '../dist/src/index.js'

const { values } = parseArgs({
  options: {
    seed: { type: 'string', default: '1' },
    requests: { type: 'string', default: '5000' },
  },
})
const random = new SeededRandom(Number(values.seed))
const pick = (list) => list[integerBetween(random, 0, list.length - 1)]

const methods = [
  'GET',
  'POST',
  'DELETE',
  'PUT',
  'HEAD',
  'OPTIONS',
  'PATCH',
  'TRACE',
  'get',
  'G\tET',
]
const words = [
  ...['default', 'n1', 'nothing', '', '..', '%00', '%', '%zz', '%2e%2e%2f', 'a'.repeat(300)],
  ...['_control', '💥', "'", '{}', '0', '-1', '1e999', 'null', 'true', '__proto__', 'constructor'],
]
const jsonValues = [null, true, 0, -1, 1e308, '', 'n1', 'default', [], {}, ['a'], { a: {} }]
const plausible = ['default', 'n1', 'admin', 1]
const keys = [
  ...['partition', 'partition_id', 'machine', 'address', 'node', 'by', 'to', 'name', 'role'],
  ...['serial', 'untilMs', 'timeoutMs', 'reason', '__proto__', 'toString'],
]
const headers = [
  ['Host', '127.0.0.1'],
  ['Host', ''],
  ['Origin', 'http://evil.example'],
  ['Content-Type', 'application/json'],
  ['Content-Type', 'text/plain'],
  ['Content-Type', ';;;'],
  ['Content-Length', '99999999999'],
  ['Content-Length', '-1'],
  ['Transfer-Encoding', 'chunked'],
  ['Idempotency-Key', 'k'.repeat(10)],
  ['Idempotency-Key', '\u0001'],
  ['Accept-Encoding', 'br;q=x'],
  ['If-None-Match', '*'],
  ['X-Long', 'x'.repeat(20_000)],
]
/** These answer until somebody hangs up, or change the node for the requests that follow. */
const left = /live$|events$|finalize$/

const folder = mkdtempSync(path.join(tmpdir(), 'clustor-fuzz-http-'))
const node = await Node.open({
  cluster: 'fuzz',
  nodeId: 'n1',
  dataDir: path.join(folder, 'nodes', 'n1'),
  machines: { default: () => new KeyValueMachine() },
  segmentBytes: 1024 * 1024,
  listen: '127.0.0.1:0',
  clientListen: '127.0.0.1:0',
  unsafeFileSystem: true,
  admin: { listen: '127.0.0.1:0' },
})
await node.ready()
const port = Number(node.admin.addresses[0].split(':').at(-1))
const routes = ownRoutes({}).filter((route) => !left.test(route.path))
const statuses = new Map()
const findings = []

for (let at = 0; at < Number(values.requests) && findings.length < 10; at += 1) {
  const request = makeRequest()
  const answer = await send(request)
  const status = /^HTTP\/1\.1 (\d{3}) /.exec(answer)?.[1] ?? (answer === '' ? 'closed' : 'no HTTP')
  statuses.set(status, (statuses.get(status) ?? 0) + 1)
  if (status === '500' || status === 'no HTTP') findings.push({ at, request, answer })
}
const alive = await send('GET /livez HTTP/1.1\r\nHost: 127.0.0.1\r\nConnection: close\r\n\r\n')
if (!alive.startsWith('HTTP/1.1 200'))
  findings.push({ at: 'the end', request: '/livez', answer: alive })

for (const { code, sentence } of await node.why.reasons()) {
  if (['partition-stopped', 'control-replica-stopped', 'apply-failed'].includes(code))
    findings.push({ at: 'the end', request: '/v1/why', answer: sentence })
}

for (const { at, request, answer } of findings) {
  console.log(
    `seed ${values.seed}, request ${at}:\n${request.slice(0, 400)}\n→ ${answer.slice(0, 600)}\n`,
  )
}
const counts = [...statuses].sort().map(([status, count]) => `${status}: ${count}`)
console.log(`seed ${values.seed}: ${counts.join(', ')}; ${findings.length} findings`)
await node.close()
rmSync(folder, { recursive: true, force: true })
process.exitCode = findings.length > 0 ? 1 : 0

function makeRequest() {
  const route = pick(routes)
  const method = integerBetween(random, 0, 4) > 0 ? route.method.toUpperCase() : pick(methods)
  const target = route.path.replace(/::?\w+/g, (part) =>
    part.startsWith('::') ? part.slice(1) : pick(pick([words, plausible])),
  )
  const query =
    integerBetween(random, 0, 3) > 0 ? '' : `?${pick(words)}=${pick(words)}&wait=${pick(words)}`
  const body = method === 'GET' ? '' : makeBody(route)
  const lines = [
    ['Host', '127.0.0.1'],
    ['Connection', 'close'],
    ['Content-Type', 'application/json'],
  ]
  lines.push(['Content-Length', String(Buffer.byteLength(body))])
  for (let more = integerBetween(random, 0, 2); more > 0; more -= 1) lines.push(pick(headers))
  const head = lines.map(([name, value]) => `${name}: ${value}\r\n`).join('')
  return `${method} ${target}${query} HTTP/1.1\r\n${head}\r\n${body}`
}

function makeBody({ call = '' }) {
  const fields = Array.from({ length: integerBetween(random, 0, 4) }, () => [
    pick(keys),
    pick(jsonValues),
  ])
  // With the arguments that the call wants, a request gets behind the first check.
  const wanted = argumentsOf(call).all.map((name) => [
    name,
    pick(pick([words, jsonValues, plausible])),
  ])
  const whole = JSON.stringify(Object.fromEntries([...wanted, ...fields]))
  const kind = integerBetween(random, 0, 9)
  if (kind === 0) return whole.slice(0, -1)
  if (kind === 1) return JSON.stringify(pick(jsonValues))
  return kind === 2 ? '\u0000\u00ff'.repeat(50) : whole
}

/** @returns what came back until the end, or within two seconds. */
function send(request) {
  return new Promise((resolve) => {
    let answer = ''
    const socket = net.connect(port, '127.0.0.1', () => socket.write(request))
    socket.setTimeout(2_000, () => socket.destroy())
    socket.on('data', (bytes) => (answer += bytes.toString('latin1')))
    socket.on('error', () => undefined)
    socket.on('close', () => resolve(answer))
  })
}
