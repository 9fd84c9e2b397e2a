/** A failure drill: cause a fault, ask `clustor why`, run its commands exactly as printed, and check that the cluster heals. */
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'
import type { ExecutionContext } from 'ava'

import { shellWord } from '../../src/base/shell-word.js'
import type { Client } from '../../src/client.js'
import type { Reason } from '../../src/telemetry/explanations.js'
import { rankOf } from '../../src/telemetry/ranking.js'
import { until } from '../../src/testing.js'
import type { Ended, PreparedCluster, TestProcess } from '../../src/testing.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import { clustor, startCommand } from './command.js'
import { KeyValueNodes } from './key-value-nodes.js'
import { patientVariables } from './patient-elections.js'

export const three = ['n1', 'n2', 'n3'] as const
type Environment = Readonly<Record<string, string>>
type Settings = Readonly<Record<string, string | boolean>>

const sourceUrl = (file: string): string => new URL(`../../src/${file}`, import.meta.url).href

/** The commands in a remedy or in the output of a command. */
export const commandsIn = (text: string): string[] =>
  [...text.matchAll(/`(clustor [^`]+)`/g)].map(([, command = '']) => command)

/** Three nodes of `clustor start`. Each has a configuration file, and "its machine" is a shell in which CLUSTOR_CONFIG names that. */
export class Drill extends KeyValueNodes {
  /** Variables of the operator's shells. */
  readonly variables: Record<string, string> = {}
  readonly #t: ExecutionContext
  readonly #acknowledged = new Map<string, string>()

  static async create(t: ExecutionContext): Promise<Drill> {
    // A path with a space shows whether commands quote it.
    const directory = path.join(temporaryDirectory(t), 'a b')
    return new Drill(t, await Drill.prepare({ owner: t, directory }))
  }

  private constructor(t: ExecutionContext, prepared: PreparedCluster) {
    super(prepared)
    this.#t = t
    mkdirSync(this.path('bin'), { recursive: true })
    const main = [process.execPath, fileURLToPath(sourceUrl('cli/main.js'))].map(shellWord)
    writeFileSync(this.path('bin/clustor'), `#!/bin/sh\nexec ${main.join(' ')} "$@"\n`, {
      mode: 0o755,
    })
    for (const name of three) this.configure(name, {})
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
    writeFileSync(this.path(`${name}.toml`), lines.join(''))
  }

  /** The environment of a node that runs this module first. It can use `KeyValueMachine`, the nodes' state machine. */
  preload(source: string): Environment {
    const imports = `import { KeyValueMachine } from '${import.meta.resolve('clustor')}'\n`
    writeFileSync(this.path('preload.mjs'), imports + source)
    return { NODE_OPTIONS: `--import=${pathToFileURL(this.path('preload.mjs')).href}` }
  }

  /** Starts a node as its service manager would, without waiting for it. */
  launchNode(name: string, environment: Environment = {}): TestProcess {
    const words = ['start', `--config=${this.path(`${name}.toml`)}`, '--segment-bytes=2MiB']
    return this.adopt(
      name,
      startCommand(words, { environment: { ...patientVariables, ...environment } }),
    )
  }

  /** Resolves when the nodes have opened their partitions. */
  async start(names: readonly string[] = three, environment: Environment = {}): Promise<void> {
    await Promise.all(names.map((name) => this.launchNode(name, environment).printed()))
  }

  /** Starts a node with the `clustor start` command in a text. */
  async startAsPrinted(name: string, text: string): Promise<void> {
    const line = commandsIn(text).find((command) => command.startsWith('clustor start ')) ?? 'false'
    await this.adopt(name, this.type(name, line)).printed()
  }

  /** Writes rows that `assertHealed` expects, and waits until every running node has applied them. */
  async write(prefix: string, names: readonly string[] = this.running): Promise<void> {
    const rows = Array.from({ length: 20 }, (_, at) => [`${prefix}${at}`, `value ${at}`] as const)
    await this.ask(names, (client) =>
      Promise.all(rows.map((row) => client.keyValue('default').put(...row))),
    )
    for (const row of rows) this.#acknowledged.set(...row)
    await (names.length === this.running.length ? this.settled() : this.untilCaughtUp(names))
  }

  /** Types a line into a shell on the machine of a node. */
  type(on: string, line: string): TestProcess {
    const env = {
      ...patientVariables,
      ...this.variables,
      PATH: `${this.path('bin')}:${process.env['PATH']}`,
      CLUSTOR_CONFIG: this.path(`${on}.toml`),
    }
    return this.launch(line, ['sh', '-c', `exec ${line}`], { env })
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
  firstReason(
    on: string,
    code: string,
    sentence: RegExp,
    flags: readonly string[] = [],
  ): Promise<Reason> {
    const isIt = (reason?: Reason): boolean =>
      reason?.code === code && sentence.test(reason.sentence)
    // The nodes share one disk with other tests, which can make it slow for any of them.
    const isSlowByItself = (reason: Reason): boolean => reason.code === 'disk-slow' && !isIt(reason)
    return until(async () => {
      const { stdout } = await this.#why(on, ['--json', ...flags])
      const { reasons } = JSON.parse(stdout) as { reasons: Reason[] }
      const [first, ...others] = reasons.filter(
        (reason) => reason.causedBy === undefined && !isSlowByItself(reason),
      )
      if (isIt(first) && !others.some(isIt)) return first
      throw new Error(stdout)
    })
  }

  /** Waits until the text of `clustor why` on a machine matches. */
  untilPrinted(on: string, pattern: RegExp): Promise<Ended> {
    return until(async () => {
      const ended = await this.#why(on, [])
      if (pattern.test(ended.stdout)) return ended
      throw new Error(ended.stdout + ended.stderr)
    })
  }

  /** Waits until `clustor why` on a machine has only notes, and reasons with the expected codes. A busy machine makes any node's
   *  event loop lag, which is no result of a drill. */
  async untilNoProblems(on: string, ...expected: readonly string[]): Promise<void> {
    await until(async () => {
      const { stdout, stderr } = await this.#why(on, ['--json'])
      const { reasons } = JSON.parse(stdout || '{}') as { reasons?: Reason[] }
      const isTolerated = ({ code }: Reason): boolean =>
        [...expected, 'event-loop-lag'].includes(code)
      if (reasons?.every((reason) => isTolerated(reason) || rankOf(reason) === 'note') === true)
        return true
      throw new Error(stdout + stderr)
    })
  }

  /** Asserts that `why` finds no problem, that the cluster accepts writes, and that every acknowledged row is there. */
  async assertHealed(on = 'n1'): Promise<void> {
    await this.untilNoProblems(on)
    await this.write('healed')
    await this.ask(this.running, (client) => this.assertRows(client))
  }

  async assertRows(client: Client): Promise<void> {
    const store = client.keyValue('default')
    for (const [key, value] of this.#acknowledged)
      this.#t.is((await store.get(key))?.value.toString(), value)
  }

  /** Drills poll this, so it runs without a shell. */
  #why(on: string, flags: readonly string[]): Promise<Ended> {
    return clustor(['why', ...flags], { environment: { CLUSTOR_CONFIG: this.path(`${on}.toml`) } })
  }
}
