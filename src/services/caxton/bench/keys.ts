import { once } from 'node:events'
import { mkdtemp, rm } from 'node:fs/promises'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import path from 'node:path'
import { deploy } from '../api/agents.js'
import type { Host } from '../host/host.js'
import { readQuestion } from '../messages/intake.js'
import { openHost } from './host.js'

export interface KeysReport {
  readonly conversations: {
    readonly count: number
    readonly modelMs: number
    readonly slowestMs: number
  }
  readonly keys: {
    readonly count: number
    readonly perSecond: number
    /** The most resident memory that this process has had. */
    readonly peakBytes: number
  }
}

const conversations = { count: 40, modelMs: 2_000 }
const stateBytes = 1024
const inFlight = 64

/** Measures keys that wait for a slow model at the same time, and many keys with a little state each. */
export async function benchKeys({ dir, keys }: { dir: string; keys: number }): Promise<KeysReport> {
  const folder = await mkdtemp(path.join(dir, 'caxton-bench-'))
  const host = await openHost(folder)
  try {
    return {
      conversations: { ...conversations, slowestMs: await converse(host) },
      keys: await fill(host, keys),
    }
  } finally {
    await host.close()
    await rm(folder, { recursive: true, force: true })
  }
}

async function askKey(host: Host, agent: string, key: number): Promise<void> {
  const { content } = await host.delivery.router.ask(readQuestion({ receiver: `${agent}/${key}` }))
  if (content !== String(key))
    throw new Error(`${agent}/${key} answered ${JSON.stringify(content)}`)
}

/** @returns how long the last answer took. */
async function converse(host: Host): Promise<number> {
  const model = createServer((_, response) =>
    setTimeout(() => response.end(), conversations.modelMs),
  )
  await once(model.listen(0, '127.0.0.1'), 'listening')
  try {
    const origin = `http://127.0.0.1:${(model.address() as AddressInfo).port}`
    const code = btoa(
      `export default async (_, ctx) => { await ctx.fetch('${origin}'); return ctx.key }`,
    )
    await deploy(host, [{ name: 'chat', code, hosts: [origin] }])
    const start = performance.now()
    await Promise.all(
      Array.from({ length: conversations.count }, (_, key) => askKey(host, 'chat', key)),
    )
    return performance.now() - start
  } finally {
    model.close()
  }
}

async function fill(host: Host, count: number): Promise<KeysReport['keys']> {
  const code = btoa(
    `export default (_, ctx) => { ctx.state.set('text', ctx.key.padEnd(${stateBytes}, '.')); return ctx.key }`,
  )
  await deploy(host, [{ name: 'notes', code }])
  const start = performance.now()
  let next = 0
  const client = async (): Promise<void> => {
    while (next < count) await askKey(host, 'notes', next++)
  }
  await Promise.all(Array.from({ length: inFlight }, client))
  const perSecond = (1_000 * count) / (performance.now() - start)
  return { count, perSecond, peakBytes: 1024 * process.resourceUsage().maxRSS }
}
