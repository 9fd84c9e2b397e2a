import { execFile, spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { mkdir, writeFile } from 'node:fs/promises'
import { createRequire } from 'node:module'
import { connect } from 'node:net'
import { once } from 'node:events'
import { homedir } from 'node:os'
import path from 'node:path'
import { promisify } from 'node:util'
import { Worker } from 'node:worker_threads'
import { freePortRange } from 'clustor/testing'

interface Connection {
  request(subject: string, payload: string): Promise<unknown>
  close(): Promise<void>
}

/** Answers requests in a thread of its own, as a WebAssembly agent does. */
const responder = `
const { workerData, parentPort } = require('node:worker_threads')
require(workerData.module).connect({ port: workerData.port }).then(async (connection) => {
  const messages = connection.subscribe('echo')
  await connection.flush()
  parentPort.postMessage('ready')
  for await (const message of messages) message.respond(message.data)
})`

/** Debian's nats-server with a client and a responder in Node.js; null when the server is not installed. */
export async function startNats(): Promise<{
  request(payload: string): Promise<unknown>
  stop(): Promise<void>
} | null> {
  const program = ['/usr/sbin/nats-server', '/usr/bin/nats-server'].find(existsSync)
  if (program === undefined) return null
  // This fails without a network, and a server that was already running would keep the process alive.
  const module = await installClient()
  const port = await freePortRange(1)
  const server = spawn(program, ['-a', '127.0.0.1', '-p', String(port)], { stdio: 'ignore' })
  while (!(await isOpen(port))) await new Promise((resolve) => setTimeout(resolve, 20))
  const worker = new Worker(responder, { eval: true, workerData: { module, port } })
  await once(worker, 'message')
  const client = createRequire(import.meta.url)(module) as {
    connect(options: { port: number }): Promise<Connection>
  }
  const connection = await client.connect({ port })
  return {
    request: (payload) => connection.request('echo', payload),
    stop: async () => {
      await connection.close()
      await worker.terminate()
      server.kill()
    },
  }
}

/** The client stays in the cache between runs. @returns its folder. */
async function installClient(): Promise<string> {
  const cache = process.env.XDG_CACHE_HOME ?? path.join(homedir(), '.cache')
  const place = path.join(cache, 'clustor', 'bench-peers', 'nats')
  const folder = path.join(place, 'node_modules', 'nats')
  if (existsSync(folder)) return folder
  await mkdir(place, { recursive: true })
  await writeFile(path.join(place, 'package.json'), '{"private":true}')
  const flags = ['--ignore-scripts', '--no-audit', '--no-fund']
  await promisify(execFile)('npm', ['install', ...flags, 'nats@2'], { cwd: place })
  return folder
}

const isOpen = (port: number): Promise<boolean> =>
  new Promise((resolve) => {
    const socket = connect(port, '127.0.0.1')
    socket.once('connect', () => {
      socket.destroy()
      resolve(true)
    })
    socket.once('error', () => {
      resolve(false)
    })
  })
