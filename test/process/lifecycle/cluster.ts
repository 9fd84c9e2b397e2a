import { existsSync } from 'node:fs'
import { rm } from 'node:fs/promises'
import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Client } from '../../../src/client.js'
import type { MemberRow } from '../../../src/index.js'
import { freePortRange, until } from '../../../src/testing.js'
import type { Ended, TestProcess } from '../../../src/testing.js'
import { Build } from '../../releases/build.js'
import { temporaryDirectory } from '../../support/temporary-directory.js'
import { portsPerNode } from './program.js'
import type { NodePlace, Program } from './program.js'

export const currentBuild = new Build()

/** Three founders and a spare node of one program, as processes, and the writes that they have acknowledged. */
export class ProgramCluster {
  readonly nodes: readonly [NodePlace, NodePlace, NodePlace, NodePlace]
  readonly #program: Program
  readonly #directory: string
  readonly #running = new Map<NodePlace, TestProcess>()
  readonly #started: (readonly [string, TestProcess])[] = []
  #acknowledged = 0
  #isEnded = false

  static async create(t: ExecutionContext, program: Program): Promise<ProgramCluster> {
    const directory = temporaryDirectory(t)
    const place = async (number: number): Promise<NodePlace> => {
      const name = `n${number}`
      const port = await freePortRange(portsPerNode)
      return { name, number, port, dataDir: path.join(directory, name) }
    }
    const nodes = [await place(1), await place(2), await place(3), await place(4)] as const
    await program.prepare?.(directory, nodes)
    const cluster = new ProgramCluster(program, directory, nodes)
    t.teardown(async () => {
      cluster.#isEnded = true
      await Promise.all(nodes.map((node) => cluster.stop(node, 'SIGKILL')))
      if (t.passed) return
      for (const [name, { stderr }] of cluster.#started) t.log(`${name}: ${stderr.slice(-2_000)}`)
    })
    return cluster
  }

  private constructor(program: Program, directory: string, nodes: ProgramCluster['nodes']) {
    this.#program = program
    this.#directory = directory
    this.nodes = nodes
  }

  start(node: NodePlace, build = currentBuild, words: readonly string[] = []): void {
    const members = this.nodes.slice(0, Math.max(3, node.number))
    const { line, env = {} } = this.#program.launch(node, members, this.#directory)
    const started = build.start([line, ...words].join(' '), { cwd: this.#directory, env })
    this.#running.set(node, started)
    this.#started.push([node.name, started])
  }

  async stop(node: NodePlace, signal: NodeJS.Signals): Promise<void> {
    const running = this.#running.get(node)
    this.#running.delete(node)
    await running?.kill(signal)
  }

  async loseDisk(node: NodePlace): Promise<void> {
    await this.stop(node, 'SIGKILL')
    await rm(node.dataDir, { recursive: true })
  }

  force(node: NodePlace): Promise<void> {
    return this.#program.force({
      ...node,
      start: (...words) => this.start(node, currentBuild, words),
      run: (line) => currentBuild.run(line, { cwd: this.#directory }),
    })
  }

  /** Runs `clustor` against a node's data directory. */
  clustor(node: NodePlace, words: string): Promise<Ended> {
    const line = `clustor ${words} --data-dir ${path.join(node.name, this.#program.engineDirectory)}`
    return currentBuild.start(line, { cwd: this.#directory }).finish()
  }

  /** Repeats a `clustor` command until its output matches: a busy node may miss one round of questions. */
  async untilPrints(node: NodePlace, words: string, pattern: RegExp): Promise<void> {
    const prints = async (): Promise<true> => {
      const { stdout, stderr } = await this.clustor(node, words)
      if (!pattern.test(stdout)) throw new Error(stdout + stderr)
      return true
    }
    await until(prints, { what: `clustor ${words} to print ${String(pattern)}` })
  }

  /** Writes one key, through the running nodes in turn until one acknowledges it. */
  async write(): Promise<void> {
    let turn = this.#acknowledged
    await until(async () => {
      const nodes = [...this.#running.keys()]
      const node = nodes[turn++ % nodes.length]
      if (node !== undefined) await this.#program.write(node, `key-${this.#acknowledged}`)
      return node !== undefined || this.#isEnded
    })
    this.#acknowledged += 1
  }

  /** Keeps writing while a procedure runs. */
  async whileWriting(procedure: () => Promise<void>): Promise<void> {
    let isDone = false
    const writer = async (): Promise<void> => {
      while (!isDone) await Promise.all([this.write(), pause(250)])
    }
    await Promise.all([writer(), procedure().finally(() => (isDone = true))])
  }

  /** Resolves when exactly the running nodes vote, and each serves every write that was acknowledged before. */
  async untilSettled(): Promise<void> {
    const nodes = [...this.#running.keys()]
    const names = nodes.map(({ name }) => name).sort()
    const acknowledged = this.#acknowledged
    for (const node of nodes) {
      const isSettled = async (): Promise<boolean> => {
        const voters = await this.#voters(node, this.#program.partition)
        if (voters.join() !== names.join()) throw new Error(`the voters are ${voters.join()}`)
        return (await this.#program.count(node)) >= acknowledged
      }
      await until(isSettled, { what: `${node.name} to serve ${acknowledged} keys` })
    }
  }

  /** Resolves when exactly the running nodes vote in `_control`. */
  async untilControlSettled(): Promise<void> {
    const nodes = [...this.#running.keys()]
    const names = nodes.map(({ name }) => name).sort()
    for (const node of nodes) {
      await until(async () => (await this.#voters(node, '_control')).join() === names.join())
    }
  }

  async untilControlHasLog({ dataDir }: NodePlace): Promise<void> {
    const directory = path.join(dataDir, this.#program.engineDirectory, '_control')
    while (!existsSync(directory) && !this.#isEnded) await pause(1)
  }

  /** How many more keys than were acknowledged each running node serves. */
  surplus(): Promise<number[]> {
    const counts = [...this.#running.keys()].map(
      async (node) => (await until(() => this.#program.count(node))) - this.#acknowledged,
    )
    return Promise.all(counts)
  }

  async #voters(node: NodePlace, partition: string): Promise<string[]> {
    const socket = path.join(node.dataDir, this.#program.engineDirectory, 'admin.sock')
    await using client = await Client.connect({ endpoints: [`unix:${socket}`] })
    const request = { operation: 'members', partition, timeoutMs: 2_000 }
    const rows = (await client.operate(null, request)) as MemberRow[]
    return rows.flatMap((row) => (row.role === 'learner' ? [] : String(row.node))).sort()
  }
}
