/** A failure drill: cause a fault, ask `clustor why`, run its commands exactly as printed, and check that the cluster heals. */
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { ExecutionContext } from 'ava'

import { shellWord } from '../../src/base/shell-word.js'
import { Client } from '../../src/client.js'
import type { Reason } from '../../src/telemetry/explanations.js'
import { TestProcess, until } from '../../src/testing.js'
import type { Ended } from '../../src/testing.js'
import { Loopback } from '../../src/testing/loopback.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { startCommand } from './command.js'
import { Processes } from './processes.js'

export const three = ['n1', 'n2', 'n3'] as const
type Environment = Readonly<Record<string, string>>
type Settings = Readonly<Record<string, string | boolean>>

const sourceUrl = (file: string): string => new URL(`../../src/${file}`, import.meta.url).href

/** The commands in a remedy or in the output of a command. */
export const commandsIn = (text: string): string[] =>
  [...text.matchAll(/`(clustor [^`]+)`/g)].map(([, command = '']) => command)

/** Three nodes of `clustor start`. Each has a configuration file, and "its machine" is a shell in which CLUSTOR_CONFIG names that. */
export class Drill extends Processes {
  /** Variables of the operator's shells. */
  readonly variables: Record<string, string> = {}
  /** For the test's own clients of a cluster with TLS. */
  identity: string | undefined
  readonly #t: ExecutionContext
  readonly #acknowledged = new Map<string, string>()

  static async create(t: ExecutionContext): Promise<Drill> {
    // A path with a space shows whether commands quote it.
    const directory = path.join(temporaryDirectory(t), 'a b')
    const drill = new Drill(t, directory, await Loopback.open(three.length))
    t.teardown(() => drill.killAll())
    return drill
  }

  private constructor(t: ExecutionContext, directory: string, hosts: Loopback) {
    super(directory, three, hosts)
    this.#t = t
    mkdirSync(this.at('bin'), { recursive: true })
    const main = [process.execPath, fileURLToPath(sourceUrl('cli/main.js'))].map(shellWord)
    writeFileSync(this.at('bin/clustor'), `#!/bin/sh\nexec ${main.join(' ')} "$@"\n`, {
      mode: 0o755,
    })
    for (const name of three) this.configure(name, {})
  }

  at(file: string): string {
    return path.join(this.directory, file)
  }

  /** Writes the configuration file of a node, with further settings. */
  configure(name: string, more: Settings): void {
    const settings = {
      ...{ cluster: 'drill', nodeId: name, dataDir: this.dataDir(name), adminListen: 'none' },
      members: three.map((each) => `${each}=${this.listenOf(each)}/${this.endpoint(each)}`).join(),
      ...more,
    }
    const lines = Object.entries(settings).map(
      ([key, value]) => `${key} = ${JSON.stringify(value)}\n`,
    )
    writeFileSync(this.at(`${name}.toml`), lines.join(''))
  }

  /** The environment of a node that runs this module first. It can use `KeyValueMachine`, the nodes' state machine. */
  preload(source: string): Environment {
    const imports = `import { KeyValueMachine } from '${sourceUrl('key-value/machine.js')}'\n`
    writeFileSync(this.at('preload.mjs'), imports + source)
    return { NODE_OPTIONS: `--import=${pathToFileURL(this.at('preload.mjs')).href}` }
  }

  /** Starts a node as its service manager would, without waiting for it. */
  launch(name: string, environment: Environment = {}): TestProcess {
    const words = ['start', `--config=${this.at(`${name}.toml`)}`, '--segment-bytes=2MiB']
    return this.adopt(name, startCommand(words, { environment }))
  }

  /** Resolves when the nodes have opened their partitions. */
  async start(names: readonly string[] = three, environment: Environment = {}): Promise<void> {
    await Promise.all(names.map((name) => this.launch(name, environment).printed()))
  }

  /** Starts a node with the `clustor start` command in a text. */
  async startAsPrinted(name: string, text: string): Promise<void> {
    const line = commandsIn(text).find((command) => command.startsWith('clustor start ')) ?? 'false'
    await this.adopt(name, this.type(name, line).child).printed()
  }

  override client(of = this.names): Promise<Client> {
    const endpoints = of.map((name) => this.endpoint(name))
    const { identity } = this
    return Client.connect({
      endpoints,
      identity,
      connectTimeoutMs: 10_000,
      requestTimeoutMs: 60_000,
    })
  }

  /** Writes rows that `assertHealed` expects, and waits until every running node has applied them. */
  async write(prefix: string, names = this.#running): Promise<void> {
    const rows = Array.from({ length: 20 }, (_, at) => [`${prefix}${at}`, `value ${at}`] as const)
    await this.ask(names, (client) =>
      Promise.all(rows.map((row) => client.keyValue('default').put(...row))),
    )
    for (const row of rows) this.#acknowledged.set(...row)
    const statuses = await Promise.all(names.map((name) => this.status(name)))
    const applied = Math.max(...statuses.map(({ appliedIndex }) => appliedIndex))
    for (const name of names)
      await until(async () => (await this.status(name)).appliedIndex >= applied)
  }

  /** Types a line into a shell on the machine of a node. */
  type(on: string, line: string): TestProcess {
    const env = {
      ...this.variables,
      PATH: `${this.at('bin')}:${process.env['PATH']}`,
      CLUSTOR_CONFIG: this.at(`${on}.toml`),
    }
    const typed = TestProcess.start(['sh', '-c', `exec ${line}`], { env })
    this.#t.teardown(() => typed.kill().then(() => undefined))
    return typed
  }

  /** Runs commands on the machine of a node, and asserts that each succeeds. @returns how the last one ended. */
  async run(on: string, ...lines: readonly (string | undefined)[]): Promise<Ended> {
    let ended: Ended | undefined
    for (const line of lines) {
      ended = await this.type(on, line ?? 'false').finish()
      this.#t.is(ended.code, 0, `${line}\n${ended.stderr}`)
    }
    if (ended === undefined) throw new Error('there is no command to run')
    return ended
  }

  /** Waits until the first reason on a machine has this code and sentence, and no other cause repeats them. */
  firstReason(on: string, code: string, sentence: RegExp, flags = ''): Promise<Reason> {
    const isIt = (reason?: Reason): boolean =>
      reason?.code === code && sentence.test(reason.sentence)
    return until(async () => {
      const { stdout } = await this.type(on, `clustor why --json ${flags}`).finish()
      const { reasons } = JSON.parse(stdout) as { reasons: Reason[] }
      const [first, ...others] = reasons.filter(({ causedBy }) => causedBy === undefined)
      if (isIt(first) && !others.some(isIt)) return first
      throw new Error(stdout)
    })
  }

  /** Waits until the text of `clustor why` on a machine matches. */
  untilPrinted(on: string, pattern: RegExp): Promise<Ended> {
    return until(async () => {
      const ended = await this.type(on, 'clustor why').finish()
      if (pattern.test(ended.stdout)) return ended
      throw new Error(ended.stdout + ended.stderr)
    })
  }

  /** Asserts that `why` finds no problem, that the cluster accepts writes, and that every acknowledged row is there. */
  async assertHealed(on = 'n1'): Promise<void> {
    this.#t.is((await this.untilPrinted(on, /^No problems found/)).code, 0)
    await this.write('healed')
    await this.ask(this.#running, (client) => this.assertRows(client))
  }

  async assertRows(client: Client): Promise<void> {
    const store = client.keyValue('default')
    for (const [key, value] of this.#acknowledged)
      this.#t.is((await store.get(key))?.value.toString(), value)
  }

  get #running(): readonly string[] {
    return three.filter((name) => this.isRunning(name))
  }
}
