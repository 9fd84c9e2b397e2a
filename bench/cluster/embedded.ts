import type { ChildProcess } from 'node:child_process'
import { fork } from 'node:child_process'
import { on } from 'node:events'
import { rm } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import type { NodeAddresses } from '../../src/cli/dev/dev-cluster.js'
import type { NodeOptions } from '../../src/index.js'
import { countingFlag } from './collections.js'
import type { HostSettings, MemberReply, MemberRequest } from './embedded-member.js'
import { killChildren } from './processes.js'
import type { LoadedSystem, LoadSample, LoadShape } from './systems.js'

const memberFile = fileURLToPath(new URL('embedded-member.js', import.meta.url))
const leaderTimeoutMs = 20_000

/** How the three embedded nodes run. */
export interface EmbeddedPlan {
  readonly name: string
  readonly directory: string
  readonly addresses: readonly NodeAddresses[]
  readonly options: Partial<NodeOptions>
  readonly host: HostSettings
}

const collectionsFileIn = (directory: string): string => join(directory, 'collections')

/** Three processes that embed a node. The load is `partition.propose` or a typed command, called in the leader's process. */
export class EmbeddedSystem implements LoadedSystem {
  readonly name: string
  readonly #directory: string
  readonly #host: HostSettings
  readonly #children: readonly ChildProcess[]

  private constructor({ name, directory, host }: EmbeddedPlan, children: readonly ChildProcess[]) {
    this.name = name
    this.#directory = directory
    this.#host = host
    this.#children = children
  }

  static async start(plan: EmbeddedPlan, signal: AbortSignal): Promise<EmbeddedSystem> {
    const children = plan.addresses.map((own) =>
      fork(memberFile, [JSON.stringify(optionsOf(own, plan)), JSON.stringify(plan.host)], {
        execArgv: [...process.execArgv, countingFlag(collectionsFileIn(plan.directory))],
        stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      }),
    )
    const system = new EmbeddedSystem(plan, children)
    try {
      await Promise.all(children.map((child) => nextReply(child, signal)))
    } catch (error) {
      await system.stop()
      throw error
    }
    return system
  }

  get pids(): readonly number[] {
    return this.#children.flatMap(({ pid }) => pid ?? [])
  }

  loaderOf({ load }: LoadShape): string {
    if (load === 'command') return 'a typed command'
    return this.#host.borrowsPayloads
      ? 'partition.propose with borrowsPayloads'
      : 'partition.propose'
  }

  async load(shape: LoadShape, signal: AbortSignal): Promise<LoadSample> {
    const servers = { pids: this.pids, collectionsFile: collectionsFileIn(this.#directory) }
    const deadline = performance.now() + leaderTimeoutMs
    while (performance.now() < deadline) {
      for (const child of this.#children) {
        if (!child.connected) throw exited(child)
        child.send({ shape, servers } satisfies MemberRequest)
        const { sample } = await nextReply(child, signal)
        if (sample !== null) return sample
      }
      await delay(50, undefined, { signal })
    }
    throw new Error(`the nodes elected no leader within ${leaderTimeoutMs / 1000} s`)
  }

  async stop(): Promise<void> {
    await killChildren(this.#children)
    await rm(this.#directory, { recursive: true, force: true })
  }
}

function optionsOf(own: NodeAddresses, plan: EmbeddedPlan): NodeOptions {
  const members = plan.addresses.map(
    ({ name, listen, clientListen }) => [name, { listen, clientListen }] as const,
  )
  return {
    ...plan.options,
    cluster: 'bench',
    nodeId: own.name,
    dataDir: join(plan.directory, own.name),
    members: Object.fromEntries(members),
    ...(own.adminListen === null ? {} : { admin: { listen: [own.adminListen] } }),
  }
}

async function nextReply(child: ChildProcess, signal: AbortSignal): Promise<MemberReply> {
  for await (const [reply] of on(child, 'message', { signal, close: ['exit'] })) {
    return reply as MemberReply
  }
  throw exited(child)
}

const exited = ({ signalCode, exitCode }: ChildProcess): Error =>
  new Error(`a benchmark node exited (${signalCode ?? `exit code ${exitCode}`})`)
