import { mkdtemp, rm } from 'node:fs/promises'
import path from 'node:path'
import { deploy } from '../api/agents.js'
import type { Host } from '../host/host.js'
import { openHost } from './host.js'

/** What many sandboxes cost on one node. */
export interface SandboxRow {
  readonly name: string
  /** Per message, of all threads. The first message to a receiver makes its sandbox. */
  readonly firstMicros: number
  readonly laterMicros: number
  /** When all are idle. */
  readonly sandboxBytes: number
  /** The resident memory of this process, which includes what earlier subjects left. */
  readonly processBytes: number
}

const inFlight = 50
const deployedTogether = 150

/** A different script for each agent, as in real use. */
const scriptOf = (name: string): string => btoa(`export default () => '${name}'`)

/** Asks each of many agents, deployed as one app and as an app each, and as many keys of one agent. */
export async function benchSandboxes(given: {
  dir: string
  agents: number
  keys: number
}): Promise<SandboxRow[]> {
  const names = Array.from({ length: given.agents }, (_, position) => `a${position}`)
  const keys = Array.from({ length: given.keys }, (_, position) => `chat/${position}`)
  const agentsOf = (app?: string): Parameters<typeof deploy>[1] =>
    names.map((name) => ({ name, app: app ?? name, code: scriptOf(name) }))
  const subjects = [
    ['one-app', agentsOf('app'), names],
    ['own-apps', agentsOf(), names],
    ['keys', [{ name: 'chat', code: scriptOf('chat') }], keys],
  ] as const
  const rows: SandboxRow[] = []
  for (const [name, agents, receivers] of subjects) {
    const folder = await mkdtemp(path.join(given.dir, 'caxton-bench-'))
    const host = await openHost(folder)
    try {
      for (let start = 0; start < agents.length; start += deployedTogether)
        await deploy(host, agents.slice(start, start + deployedTogether))
      const firstMicros = await askEach(host, receivers, 1)
      const laterMicros = await askEach(host, receivers, 2)
      const [sandboxBytes, processBytes] = [host.pool.memoryBytes(), process.memoryUsage.rss()]
      rows.push({ name, firstMicros, laterMicros, sandboxBytes, processBytes })
    } finally {
      await host.close()
      await rm(folder, { recursive: true, force: true })
    }
  }
  return rows
}

/** @returns the processor time per message. */
async function askEach(host: Host, receivers: readonly string[], round: number): Promise<number> {
  const [before, unasked] = [process.cpuUsage(), receivers.values()]
  const client = async (): Promise<void> => {
    for (const receiver of unasked) {
      const { content } = await host.delivery.router.ask({
        message_id: `${receiver} ${round}`,
        performative: 'request',
        sender: 'client',
        receiver,
        content: null,
        conversation_id: receiver,
        ask: true,
      })
      if (content !== receiver.split('/')[0])
        throw new Error(`${receiver} answered ${JSON.stringify(content)}`)
    }
  }
  await Promise.all(Array.from({ length: inFlight }, client))
  const { user, system } = process.cpuUsage(before)
  return (user + system) / receivers.length
}
