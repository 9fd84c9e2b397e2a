// Measures agents: the sandbox alone, and turns through the log of a cluster of one. `node dist/bench/main.js`
import { mkdtemp, readFile, rm } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { Node } from 'clustor'
import { Registry } from 'prom-client'
import { defaultLimits } from '../agents/deploy.js'
import { JavaScriptSandbox } from '../sandbox/javascript.js'
import { ModuleSandbox } from '../sandbox/module.js'
import { WorkerPool } from '../sandbox/pool.js'
import type { Sandbox, SandboxPlan } from '../sandbox/protocol.js'
import { resolveConfig } from '../config/config.js'
import { Host } from '../host/host.js'
import { deploy } from '../api/agents.js'
import type { Message } from '../state/types.js'
import { startNats } from './nats.js'

const echo = 'export default ({ content }) => content'
const wordCount = new URL('../../examples/word-count/count.wasm', import.meta.url)
const inFlight = 64
const turns = 20_000

const messageOf = (position: number): Message => ({
  message_id: `m${position}`,
  performative: 'request',
  sender: 'client',
  receiver: 'agent',
  content: 'a message of a few words',
  conversation_id: `c${position % 100}`,
  ask: true,
})

const planOf = (code: Uint8Array, kind: SandboxPlan['kind']): SandboxPlan => ({
  name: 'agent',
  app: 'bench',
  kind,
  code,
  limits: defaultLimits,
  env: {},
  state: [],
})

/** Processor time of one turn, the best of several rounds: what other programs take is not the sandbox's. */
function microsPerTurn(sandbox: Sandbox): number {
  const rounds = Array.from({ length: 5 }, () => {
    const before = process.cpuUsage()
    for (let count = 0; count < turns; count += 1) {
      sandbox.begin({ message: messageOf(count), at: 1, seed: count })
    }
    const { user, system } = process.cpuUsage(before)
    return (user + system) / turns
  })
  return Math.min(...rounds)
}

async function measureSandboxes(): Promise<void> {
  const script = new JavaScriptSandbox(
    await JavaScriptSandbox.engine(),
    planOf(Buffer.from(echo), 'javascript'),
  )
  console.log(
    `JavaScript agent: ${microsPerTurn(script).toFixed(1)} µs of processor time a message`,
  )
  console.log(`  memory: ${(script.memoryBytes() / 1024).toFixed(0)} KiB`)
  const code = await readFile(wordCount)
  const module = new ModuleSandbox(new WebAssembly.Module(code), planOf(code, 'module'))
  console.log(
    `WebAssembly agent: ${microsPerTurn(module).toFixed(1)} µs of processor time a message`,
  )
}

/** Calls something so many times, always a number of calls under way. @returns calls a second. */
async function perSecond(
  count: number,
  call: (position: number) => Promise<unknown>,
): Promise<number> {
  const start = performance.now()
  let next = 0
  const worker = async (): Promise<void> => {
    while (next < count) {
      next += 1
      await call(next)
    }
  }
  await Promise.all(Array.from({ length: inFlight }, worker))
  return (1_000 * count) / (performance.now() - start)
}

/** A WebAssembly agent in its worker thread, asked without the log, and NATS request/reply, in turn. */
async function measureRequests(): Promise<void> {
  const nats = await startNats()
  const pool = new WorkerPool(1)
  const plan = planOf(await readFile(wordCount), 'module')
  let isMade = false
  const turn = async (position: number): Promise<void> => {
    const input = { message: messageOf(position), at: 1, seed: position }
    const begun = pool.begin('agent', input, isMade ? null : plan, 5_000)
    isMade = true
    const ran = await begun
    if (ran.kind !== 'progress') throw new Error(`a turn ended as ${ran.kind}`)
  }
  const ratios: number[] = []
  const rates: string[] = []
  for (let round = 0; round < 5; round += 1) {
    const agent = await perSecond(30_000, turn)
    if (nats === null) continue
    const replies = await perSecond(30_000, (position) =>
      nats.request(JSON.stringify(messageOf(position))),
    )
    ratios.push(agent / replies)
    rates.push(`${agent.toFixed(0)} to ${replies.toFixed(0)}`)
  }
  await pool.close()
  await nats?.stop()
  const [, , median = 0] = ratios.sort((one, other) => one - other)
  console.log(
    nats === null
      ? 'NATS: not measured, install nats-server'
      : `a WebAssembly agent beside NATS request/reply: ${median.toFixed(1)} × its requests a second (${rates.join(', ')})`,
  )
}

async function measureTurns(folder: string): Promise<void> {
  const config = resolveConfig(null, {
    'node.id': 'bench',
    'node.data_dir': path.join(folder, 'caxton'),
    'api.listen': '127.0.0.1:0',
    'metrics.listen': '127.0.0.1:0',
    'coordination.cluster.bind_addr': '127.0.0.1:0',
  })
  const host = new Host(config, {}, { standBy: nothing, rebuild: () => Promise.resolve('') })
  await host.open([], new Registry())
  while (!host.lease.held) await new Promise((resolve) => setTimeout(resolve, 20))
  const names = Array.from({ length: 8 }, (_, position) => `echo-${position}`)
  const code = Buffer.from(echo).toString('base64')
  await deploy(
    host,
    names.map((name) => ({ name, code })),
  )
  const ask = async (position: number): Promise<void> => {
    const message = { ...messageOf(position), receiver: names[position % names.length] ?? '' }
    await host.proposals.propose({ kind: 'send', at: Date.now(), messages: [message] })
    await host.answerTo(message.message_id, 30_000)
  }
  await perSecond(1_000, ask)
  const before = process.cpuUsage()
  const asked = await perSecond(10_000, (position) => ask(100_000 + position))
  const cpu = microsSince(before, 10_000)
  await host.close()
  console.log(
    `asked and answered durably: ${asked.toFixed(0)} a second, ${inFlight} at a time, ${cpu.toFixed(0)} µs of processor time each`,
  )
}

function microsSince(before: NodeJS.CpuUsage, count: number): number {
  const { user, system } = process.cpuUsage(before)
  return (user + system) / count
}

const nothing = (): Promise<void> => Promise.resolve()

/** The same disk and engine, and a machine that does nothing. */
async function measureProposals(folder: string): Promise<void> {
  const dataDir = path.join(folder, 'plain')
  const node = await Node.open({
    cluster: 'bench',
    nodeId: 'n1',
    dataDir,
    listen: '127.0.0.1:0',
    clientListen: '127.0.0.1:0',
  })
  const partition = await node.openPartition('plain', {
    stateMachine: () => ({ apply: (batch) => batch.map(() => Buffer.alloc(0)) }),
  })
  while (partition.status().role !== 'leader') await partition.nextChange()
  const payload = Buffer.from(JSON.stringify(messageOf(0)))
  await perSecond(1_000, () => partition.propose(payload))
  const before = process.cpuUsage()
  const proposed = await perSecond(20_000, () => partition.propose(payload))
  const cpu = microsSince(before, 20_000)
  await node.close()
  console.log(
    `plain proposals: ${proposed.toFixed(0)} a second, ${inFlight} at a time, ${cpu.toFixed(0)} µs of processor time each`,
  )
}

const folder = await mkdtemp(path.join(tmpdir(), 'caxton-bench-'))
try {
  await measureSandboxes()
  await measureRequests()
  await measureProposals(folder)
  await measureTurns(folder)
} finally {
  await rm(folder, { recursive: true, force: true })
}
process.exit(0)
