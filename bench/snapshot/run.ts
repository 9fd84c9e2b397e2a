import { fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'

import { freeAddresses } from '../../src/cli/dev/free-ports.js'
import { makeWorkDirectory } from '../work-directory.js'
import { Link } from './link.js'
import type { MemberCall, MemberStatus } from './member.js'

export interface SnapshotBenchOptions {
  /** Of the state that is sent. */
  readonly bytes: number
  /** How often the link breaks meanwhile. */
  readonly cuts: number
  readonly directory: string
  readonly onProgress: (text: string) => void
  readonly signal: AbortSignal
}

export interface SnapshotBenchReport {
  readonly bytes: number
  readonly mbPerSecond: number
  readonly senderRssGrowthMiB: number
  readonly receiverRssGrowthMiB: number
  /** What went over the link, of what was needed. */
  readonly bytesSentRatio: number
  /** Of the leader's appends while it sends, to those before. */
  readonly appendP99Ratio: number
  /** Whether every byte arrived as it was. */
  readonly restored: boolean
}

const measureMs = 3_000
const pollMs = 100

/** Three nodes; one is away while the others cut their logs, and then gets the state over a link that breaks. */
export async function benchSnapshot(options: SnapshotBenchOptions): Promise<SnapshotBenchReport> {
  const directory = await makeWorkDirectory(options.directory)
  const cluster = await Cluster.start(directory, options.bytes)
  try {
    return await measure(cluster, options)
  } catch (error) {
    // Ctrl-C reaches the members, too.
    options.signal.throwIfAborted()
    throw error
  } finally {
    await cluster.end()
    await rm(directory, { recursive: true, force: true })
  }
}

async function measure(
  cluster: Cluster,
  { bytes, cuts, onProgress, signal }: SnapshotBenchOptions,
): Promise<SnapshotBenchReport> {
  await cluster.leader(signal)
  await cluster.stop('n3')
  onProgress('the third node is away; the others write, take a snapshot and cut their logs')
  await (await cluster.leader(signal)).ask('fill')
  for (const name of ['n1', 'n2']) await cluster.member(name).ask('snapshot')
  const leader = await cluster.leader(signal)
  const before = await leader.appendTimes(measureMs)
  const senderBefore = await leader.rssNow()
  onProgress('the third node comes back')
  cluster.cutLinksAt(Array.from({ length: cuts }, (_, at) => ((at + 1) * bytes) / (cuts + 1)))
  const startMs = performance.now()
  const receiver = await cluster.run('n3')
  const receiverBefore = await receiver.rssNow()
  const meanwhile: number[][] = []
  let restoredBytes = 0
  while (restoredBytes === 0) {
    signal.throwIfAborted()
    meanwhile.push(await leader.appendTimes(5 * pollMs))
    ;({ restoredBytes } = (await receiver.ask('status')) as MemberStatus)
  }
  const [p99Before, p99Meanwhile] = [p99Of(before), p99Of(meanwhile.flat())]
  onProgress(`p99 of appends: ${round(p99Before)} ms before, ${round(p99Meanwhile)} ms meanwhile`)
  return {
    bytes,
    mbPerSecond: round(bytes / 1e3 / (performance.now() - startMs)),
    senderRssGrowthMiB: round((Number(await leader.ask('memory')) - senderBefore) / 2 ** 20),
    receiverRssGrowthMiB: round((Number(await receiver.ask('memory')) - receiverBefore) / 2 ** 20),
    bytesSentRatio: round(cluster.linkBytes / bytes, 3),
    appendP99Ratio: round(p99Meanwhile / p99Before),
    restored: restoredBytes === bytes,
  }
}

const p99Of = (times: readonly number[]): number =>
  times.toSorted((a, b) => a - b)[Math.floor(times.length * 0.99)] ?? 0

const round = (value: number, digits = 1): number => Number(value.toFixed(digits))

class Member {
  readonly child: ChildProcess
  #calls = 0
  readonly #waiting = new Map<number, (answer: { value?: unknown; error?: string }) => void>()

  constructor(child: ChildProcess) {
    this.child = child
    child.on('message', (message) => {
      const answer = message as { call: number; value?: unknown; error?: string }
      this.#waiting.get(answer.call)?.(answer)
      this.#waiting.delete(answer.call)
    })
    child.on('exit', () => {
      for (const tell of this.#waiting.values()) tell({ error: 'a node ended' })
    })
  }

  /** Resolves when the partition is open. */
  ready(): Promise<unknown> {
    return this.#answerOf(0)
  }

  ask(what: MemberCall['what'], ms?: number): Promise<unknown> {
    const call = ++this.#calls
    const answer = this.#answerOf(call)
    this.child.send({ call, what, ms })
    return answer
  }

  async appendTimes(ms: number): Promise<number[]> {
    return (await this.ask('appends', ms)) as number[]
  }

  /** Forgets the peak so far. */
  async rssNow(): Promise<number> {
    await this.ask('memory')
    return Number(await this.ask('memory'))
  }

  #answerOf(call: number): Promise<unknown> {
    return new Promise((resolve, reject) => {
      this.#waiting.set(call, ({ value, error }) => {
        if (error === undefined) resolve(value)
        else reject(new Error(error))
      })
    })
  }
}

class Cluster {
  readonly #members = new Map<string, Member>()
  readonly #links: readonly Link[]
  readonly #options: (name: string) => object
  readonly #bytes: number
  #cutsAt: number[] = []

  private constructor(links: readonly Link[], options: (name: string) => object, bytes: number) {
    this.#links = links
    this.#options = options
    this.#bytes = bytes
  }

  static async start(directory: string, bytes: number): Promise<Cluster> {
    const addresses = await freeAddresses(3)
    const direct = addresses.map(({ listen, clientListen }) => ({ listen, clientListen }))
    const linked = await Promise.all(
      direct.slice(0, 2).map(({ listen }) => Link.to(listen, () => cluster.#cutIfDue())),
    )
    const tableFor = (name: string): object =>
      Object.fromEntries(
        direct.map((own, at) => {
          const address = name === 'n3' ? linked[at]?.address : undefined
          return [`n${at + 1}`, { ...own, listen: address ?? own.listen }]
        }),
      )
    const options = (name: string): object => ({
      cluster: 'bench',
      nodeId: name,
      dataDir: join(directory, name),
      members: tableFor(name),
      durability: 'group',
      segmentBytes: 1024 * 1024,
      payloadBytesMax: 256 * 1024,
      proposalBytesMax: 128 * 1024,
      logKeepBytes: 0,
    })
    const cluster: Cluster = new Cluster(
      linked.map(({ link }) => link),
      options,
      bytes,
    )
    await Promise.all(['n1', 'n2', 'n3'].map((name) => cluster.run(name)))
    return cluster
  }

  get linkBytes(): number {
    return this.#links.reduce((sum, { receivedBytes }) => sum + receivedBytes, 0)
  }

  /** Counts from zero again, and breaks the links whenever one of these numbers of bytes has come. */
  cutLinksAt(byteCounts: readonly number[]): void {
    for (const link of this.#links) link.receivedBytes = 0
    this.#cutsAt = [...byteCounts]
  }

  #cutIfDue(): void {
    if (this.linkBytes < (this.#cutsAt[0] ?? Infinity)) return
    this.#cutsAt.shift()
    for (const link of this.#links) link.cut()
  }

  async run(name: string): Promise<Member> {
    const plan = JSON.stringify({ options: this.#options(name), bytes: this.#bytes })
    const member = new Member(fork(memberFile, [plan]))
    this.#members.set(name, member)
    await member.ready()
    return member
  }

  member(name: string): Member {
    const member = this.#members.get(name)
    if (member === undefined) throw new Error(`${name} does not run`)
    return member
  }

  async leader(signal: AbortSignal): Promise<Member> {
    for (;;) {
      for (const member of this.#members.values()) {
        const { role } = (await member.ask('status')) as MemberStatus
        if (role === 'leader') return member
      }
      await delay(pollMs, undefined, { signal })
    }
  }

  async stop(name: string): Promise<void> {
    const { child } = this.member(name)
    this.#members.delete(name)
    if (child.exitCode !== null || child.signalCode !== null) return
    const ended = new Promise((resolve) => child.once('exit', resolve))
    child.kill('SIGKILL')
    await ended
  }

  async end(): Promise<void> {
    await Promise.all([...this.#members.keys()].map((name) => this.stop(name)))
    for (const link of this.#links) link.close()
  }
}

const memberFile = fileURLToPath(new URL('member.js', import.meta.url))
