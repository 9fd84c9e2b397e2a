import { execFile, fork } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { readdir, readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import { promisify } from 'node:util'
import { freePorts } from '../../src/cli/dev/free-ports.js'
import type { NodeOptions } from '../../src/index.js'
import type { MemberPlan, Reading, Slice } from './member.js'

export interface BuildPlan extends Pick<MemberPlan, 'checkout' | 'load' | 'keyCount'> {
  readonly directory: string
  /** Runs the nodes and the load in one process under callgrind. */
  readonly countsInstructions: boolean
  readonly nodeFlags: readonly string[]
}

/** What a slice took. The leader's readings come first. */
export interface SliceCost {
  readonly seconds: number
  readonly nodes: readonly Reading[]
}

const names = ['n1', 'n2', 'n3']
/** A busy machine must cause neither elections nor refusals. */
const patient = {
  electionTimeoutMsMin: 2_000,
  electionTimeoutMsMax: 4_000,
  admissionMs: 60_000,
  loopStallMsMax: 60_000,
  peerSilenceMsMax: 60_000,
  connectTimeoutMs: 60_000,
}
/** Under callgrind, time passes fifty times faster than the program. */
const slowed = {
  tickMs: 500,
  heartbeatMs: 2_000,
  electionTimeoutMsMin: 15_000,
  electionTimeoutMsMax: 20_000,
  requestTimeoutMs: 600_000,
}

/** A three-node cluster of one build, and its load. */
export class Build {
  readonly #plan: BuildPlan
  readonly #members: ChildProcess[] = []

  constructor(plan: BuildPlan) {
    this.#plan = plan
  }

  async start(): Promise<void> {
    const { directory, load, countsInstructions } = this.#plan
    const addresses = (await freePorts(2 * names.length)).map((port) => `127.0.0.1:${port}`)
    const clientAddresses = addresses.splice(names.length)
    const members = Object.fromEntries(
      names.map((name, at) => [
        name,
        { listen: addresses[at] ?? '', clientListen: clientAddresses[at] ?? '' },
      ]),
    )
    const timing = { ...patient, ...(countsInstructions && slowed) }
    const nodes = names.map((nodeId) => ({
      cluster: 'cost',
      nodeId,
      dataDir: join(directory, nodeId),
      members,
      ...timing,
    }))
    const endpoints = load === 'command' ? [] : clientAddresses
    if (countsInstructions) return this.#spawn(nodes, endpoints)
    await Promise.all(nodes.map((node) => this.#spawn([node], [])))
    if (endpoints.length > 0) await this.#spawn([], endpoints)
  }

  async run(slice: Slice): Promise<SliceCost> {
    let before = await this.#read()
    for (; !before.some(({ leads }) => leads); before = await this.#read()) await pause(200)
    const leader = before.findIndex(({ leads }) => leads)
    const startedMs = performance.now()
    await ask(this.#members[names.length] ?? (this.#members[leader] as ChildProcess), slice)
    const seconds = (performance.now() - startedMs) / 1_000
    const nodes = (await this.#read()).map((after, at) => difference(after, before[at] as Reading))
    return { seconds, nodes: [...nodes.splice(leader, 1), ...nodes] }
  }

  /** Of all three nodes and the load, without the kernel's. */
  async countInstructions(slice: Slice): Promise<number> {
    const { directory } = this.#plan
    const control = (...words: string[]): Promise<unknown> =>
      promisify(execFile)('callgrind_control', [...words, String(this.#members[0]?.pid)])
    await control('--instr=on')
    await this.run(slice)
    await control('--dump')
    const name = (await readdir(directory)).find((each) => each.startsWith('callgrind.')) ?? ''
    return Number(/^totals: (\d+)/m.exec(await readFile(join(directory, name), 'latin1'))?.[1])
  }

  stop(): void {
    for (const member of this.#members) member.removeAllListeners('exit').kill('SIGKILL')
  }

  #read(): Promise<Reading[]> {
    const nodes = this.#members.slice(0, names.length)
    return Promise.all(nodes.map((member) => ask(member, 'read') as Promise<Reading>))
  }

  async #spawn(nodes: readonly NodeOptions[], endpoints: readonly string[]): Promise<void> {
    const { checkout, load, keyCount, directory, countsInstructions, nodeFlags } = this.#plan
    const plan: MemberPlan = { checkout, load, keyCount, nodes, endpoints }
    const callgrind = [
      '-q',
      '--tool=callgrind',
      '--instr-atstart=no',
      '--combine-dumps=yes',
      `--callgrind-out-file=${directory}/callgrind.out`,
    ]
    const runner = countsInstructions
      ? {
          execPath: 'valgrind',
          execArgv: [...callgrind, process.execPath, '--single-threaded', ...nodeFlags],
        }
      : { execArgv: nodes.length > 0 ? [...nodeFlags] : [] }
    const member = fork(new URL('member.js', import.meta.url), [JSON.stringify(plan)], runner)
    this.#members.push(member)
    member.on('exit', () => {
      throw new Error(`a process of ${checkout} has ended`)
    })
    await once(member, 'message')
  }
}

async function ask(member: ChildProcess, request: Slice | 'read'): Promise<unknown> {
  member.send(request)
  return ((await once(member, 'message')) as unknown[])[0]
}

const difference = (after: Reading, before: Reading): Reading => ({
  ...after,
  cpuUs: after.cpuUs - before.cpuUs,
  heapBytes: after.heapBytes - before.heapBytes,
  fullCollections: after.fullCollections - before.fullCollections,
  batches: after.batches - before.batches,
})
