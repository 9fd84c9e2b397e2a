import path from 'node:path'
import { setTimeout as pause } from 'node:timers/promises'
import type { ExecutionContext } from 'ava'

import { Client } from '../../../src/client.js'
import type { MemberRow } from '../../../src/index.js'
import { ProcessCluster, until } from '../../../src/testing.js'
import type { Ended, PreparedCluster } from '../../../src/testing.js'
import { clustor } from '../../cluster/command.js'
import { Build } from '../../releases/build.js'
import type { Environment } from '../../releases/build.js'
import type { NodePlace, Program } from './program.js'

export const currentBuild = new Build()

/** Three founders and a spare node of one program, and the writes that they have acknowledged. */
export class ProgramCluster extends ProcessCluster {
  readonly #program: Program
  #acknowledged = 0

  /** @param size fewer nodes than four are all founders. */
  static async create(t: ExecutionContext, program: Program, size = 4): Promise<ProgramCluster> {
    const prepared = await ProgramCluster.prepare({
      owner: t,
      names: ['n1', 'n2', 'n3', 'n4'].slice(0, size),
      engineDirectory: program.engineDirectory,
    })
    const cluster = new ProgramCluster(prepared, program)
    await program.prepare?.(cluster.directory, cluster.#places)
    return cluster
  }

  private constructor(prepared: PreparedCluster, program: Program) {
    super(prepared)
    this.#program = program
  }

  get acknowledged(): number {
    return this.#acknowledged
  }

  start(
    name: string,
    build = currentBuild,
    words: readonly string[] = [],
    more: Environment = {},
  ): void {
    const node = this.place(name)
    const members = this.#places.slice(0, Math.max(3, node.number))
    const { line, env = {} } = this.#program.launch(node, members, this.directory)
    this.adopt(
      name,
      build.start([line, ...words].join(' '), { cwd: this.directory, env: { ...env, ...more } }),
    )
  }

  async loseDisk(name: string): Promise<void> {
    await this.kill(name)
    this.wipe(name)
  }

  force(name: string): Promise<void> {
    return this.#program.force({
      ...this.place(name),
      start: (...words) => this.start(name, currentBuild, words),
      run: (line) => currentBuild.run(line, { cwd: this.directory }),
    })
  }

  /** Runs `clustor` against a node's data directory. */
  clustor(name: string, words: string): Promise<Ended> {
    return clustor([...words.split(' '), '--data-dir', this.#engineDirectory(name)])
  }

  /** Repeats a `clustor` command until its output matches: a busy node may miss one round of questions. */
  untilPrints(name: string, words: string, pattern: RegExp): Promise<RegExpExecArray> {
    const prints = async (): Promise<RegExpExecArray> => {
      const { stdout, stderr } = await this.clustor(name, words)
      const match = pattern.exec(stdout)
      if (match === null) throw new Error(stdout + stderr)
      return match
    }
    return until(prints, { what: `clustor ${words} to print ${String(pattern)}` })
  }

  /** Writes one key, through the running nodes in turn until one acknowledges it.
   *  @param through the only node to ask. The write fails if its process ends. */
  async write(through?: string): Promise<void> {
    let turn = this.#acknowledged
    const writeOnce = async (): Promise<true> => {
      const name = through ?? this.running[turn++ % this.running.length] ?? ''
      await this.#program.write(this.place(name), `key-${this.#acknowledged}`)
      return true
    }
    await until(writeOnce, {
      what: 'a write to be acknowledged',
      retryIf: () => through === undefined || this.isRunning(through),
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
    const [names, acknowledged] = [this.running, this.#acknowledged]
    await this.#untilVoters(this.#program.partition, names)
    await this.settled()
    for (const name of names) {
      const servesAll = async (): Promise<boolean> =>
        (await this.#program.count(this.place(name))) >= acknowledged
      await until(servesAll, { what: `${name} to serve ${acknowledged} keys` })
    }
  }

  /** Resolves when exactly the running nodes vote in `_control`. */
  untilControlSettled(): Promise<void> {
    return this.#untilVoters('_control', this.running)
  }

  /** How many more keys than were acknowledged each running node serves. */
  surplus(): Promise<number[]> {
    const counts = this.running.map(
      async (name) =>
        (await until(() => this.#program.count(this.place(name)))) - this.#acknowledged,
    )
    return Promise.all(counts)
  }

  get #places(): NodePlace[] {
    return this.names.map((name) => this.place(name))
  }

  place(name: string): NodePlace {
    return { name, number: this.names.indexOf(name) + 1, port: this.port(name) }
  }

  #engineDirectory(name: string): string {
    return path.join(this.dataDir(name), this.#program.engineDirectory)
  }

  async #untilVoters(partition: string, names: readonly string[]): Promise<void> {
    for (const name of names) {
      const seesThem = async (): Promise<true> => {
        const endpoints = [`unix:${path.join(this.#engineDirectory(name), 'admin.sock')}`]
        await using client = await Client.connect({ endpoints })
        const request = { operation: 'members', partition, timeoutMs: 2_000 }
        const rows = (await client.operate(null, request)) as MemberRow[]
        const voters = rows.flatMap((row) => (row.role === 'learner' ? [] : String(row.node)))
        if (voters.sort().join() === names.join()) return true
        throw new Error(`the voters are ${voters.join()}`)
      }
      await until(seesThem, { what: `${name} to see ${names.join()} vote in ${partition}` })
    }
  }
}
