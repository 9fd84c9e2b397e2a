import { mkdtemp, readFile, rm } from 'node:fs/promises'
import path from 'node:path'
import { Node } from 'clustor'
import { deploy } from '../api/agents.js'
import type { Message } from '../state/types.js'
import { anyPort, openHost } from './host.js'
import { startNats } from './nats.js'

type Request = (message: Message) => Promise<unknown>
type Defer = (end: () => Promise<unknown>) => void

interface Round {
  readonly perSecond: number
  /** Of all threads of this process. */
  readonly processorMicros: number
}

export interface BenchReport {
  readonly rows: readonly (Round & { readonly name: string })[]
  /** Medians of the ratios within each round. */
  readonly ratios: readonly { readonly of: string; readonly to: string; readonly ratio: number }[]
}

const inFlight = 64
const roundMs = 1_000
const content = 'a message of a few words'
const compared = [
  ['fast-wasm', 'nats'],
  ['durable-wasm', 'plain-proposals'],
  ['durable-js', 'plain-proposals'],
] as const

/** Asks agents through the router of a cluster of one, in turn with NATS and with plain proposals on the same disk. */
export async function benchAgents(given: {
  dir: string
  rounds: number
  only?: readonly string[]
}): Promise<BenchReport> {
  const folder = await mkdtemp(path.join(given.dir, 'caxton-bench-'))
  const ends: Parameters<Defer>[0][] = [() => rm(folder, { recursive: true, force: true })]
  const defer: Defer = (end) => ends.unshift(end)
  const isWanted = (name: string): boolean => given.only?.includes(name) ?? true
  try {
    const all = {
      ...(isWanted('nats') ? await openNats(defer) : {}),
      ...(await openAgents(folder, defer)),
      'plain-proposals': await openPlain(folder, defer),
    }
    const subjects = Object.entries(all).filter(([name]) => isWanted(name))
    const rounds = new Map<string, Round[]>(subjects.map(([name]) => [name, []]))
    // Round 0 warms up.
    for (let round = 0; round <= given.rounds; round += 1) {
      for (const [name, request] of subjects) {
        const measured = await measure(name, request)
        if (round > 0) rounds.get(name)?.push(measured)
      }
    }
    return summarize(rounds)
  } finally {
    for (const end of ends) await end()
  }
}

let sent = 0

async function measure(receiver: string, request: Request): Promise<Round> {
  const [start, processor, before] = [performance.now(), process.cpuUsage(), sent]
  let isOver = false
  setTimeout(() => (isOver = true), roundMs)
  const client = async (conversation_id: string): Promise<void> => {
    while (!isOver) {
      sent += 1
      await request({
        message_id: `m${sent}`,
        performative: 'request',
        sender: 'client',
        receiver,
        content,
        conversation_id,
        ask: true,
      })
    }
  }
  await Promise.all(Array.from({ length: inFlight }, (_, position) => client(`c${position}`)))
  const { user, system } = process.cpuUsage(processor)
  const count = sent - before
  return {
    perSecond: (1_000 * count) / (performance.now() - start),
    processorMicros: (user + system) / count,
  }
}

function summarize(rounds: ReadonlyMap<string, readonly Round[]>): BenchReport {
  const rows = [...rounds].map(([name, own]) => ({
    name,
    perSecond: median(own.map((round) => round.perSecond)),
    processorMicros: median(own.map((round) => round.processorMicros)),
  }))
  const ratios = compared.flatMap(([of, to]) => {
    const [own, other] = [rounds.get(of), rounds.get(to)]
    if (own === undefined || other === undefined) return []
    return [
      {
        of,
        to,
        ratio: median(
          own.map(({ perSecond }, round) => perSecond / (other[round]?.perSecond ?? NaN)),
        ),
      },
    ]
  })
  return { rows, ratios }
}

const median = (values: number[]): number =>
  values.sort((left, right) => left - right)[values.length >> 1] ?? NaN

async function openNats(defer: Defer): Promise<Record<string, Request>> {
  const nats = await startNats()
  if (nats === null) {
    console.error('NATS is not measured: nats-server is not installed')
    return {}
  }
  defer(() => nats.stop())
  return { nats: (message) => nats.request(JSON.stringify(message)) }
}

async function openAgents(folder: string, defer: Defer): Promise<Record<string, Request>> {
  const host = await openHost(folder)
  defer(() => host.close())
  const wasm = await readFile(new URL('../../examples/echo/echo.wasm', import.meta.url), 'base64')
  const script = btoa('export default ({ content }) => content')
  const agents = [
    { name: 'fast-wasm', code: wasm, fast: true },
    { name: 'fast-js', code: script, fast: true },
    { name: 'durable-js', code: script },
    { name: 'durable-wasm', code: wasm },
  ]
  await deploy(host, agents)
  const ask: Request = async (message) => {
    const answer = await host.delivery.router.ask(message)
    if (answer.content !== content)
      throw new Error(`${message.receiver} answered ${JSON.stringify(answer.content)}`)
  }
  return Object.fromEntries(agents.map(({ name }) => [name, ask]))
}

/** The same messages, disk and engine, and a machine that does nothing. */
async function openPlain(folder: string, defer: Defer): Promise<Request> {
  const node = await Node.open({
    cluster: 'bench',
    nodeId: 'n1',
    dataDir: path.join(folder, 'plain'),
    listen: anyPort,
    clientListen: anyPort,
  })
  defer(() => node.close())
  const nothing = Buffer.alloc(0)
  const partition = await node.openPartition('plain', {
    stateMachine: () => ({ apply: (batch) => batch.map(() => nothing) }),
  })
  while (partition.status().role !== 'leader') await partition.nextChange()
  return (message) => partition.propose(Buffer.from(JSON.stringify(message)))
}
