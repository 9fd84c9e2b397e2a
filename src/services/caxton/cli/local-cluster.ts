import type { ChildProcess } from 'node:child_process'
import { mkdir, readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { hasExited, probePorts, spawnNode, stopNode } from 'clustor/service'
import { parse, stringify } from 'yaml'
import { CaxtonError } from '../base/errors.js'
import { settings } from '../config/settings.js'

interface Member {
  readonly name: string
  readonly config: string
  readonly api: string
  child: ChildProcess | null
  /** True from the moment that somebody here asked the process to end. */
  stopping: boolean
}

interface PlanOptions {
  /** The script that each node runs. */
  readonly program?: string | undefined
  readonly electionTimeoutMs?: number | undefined
}

const defaultElectionMs = settings['coordination.cluster.election_timeout'].fallback
const defaultDetectionMs = settings['coordination.partition.detection_timeout'].fallback
const host = '127.0.0.1'
const commandPath = fileURLToPath(new URL('./main.js', import.meta.url))

/** Three nodes as real processes on loopback. Each holds a pipe to this process and ends when it closes. */
export class LocalCluster {
  readonly #members: readonly Member[]
  readonly #program: string

  private constructor(members: readonly Member[], program: string) {
    this.#program = program
    this.#members = members
  }

  /** Writes the configuration of three nodes. The ports follow the usual ones if those are free. */
  static async plan(
    directory: string,
    apiPort: number,
    { program = commandPath, electionTimeoutMs = defaultElectionMs }: PlanOptions = {},
  ): Promise<LocalCluster> {
    const positions = [0, 1, 2]
    const addresses = await Promise.all(
      positions.map(async (position) => {
        const name = `node-${position + 1}`
        const address = async (first: number, earlier?: number): Promise<string> =>
          `${host}:${await freePort(earlier ?? (apiPort === 0 ? 0 : first + position))}`
        const peerPort = await earlierPeerPort(path.join(directory, name, 'config.yaml'))
        const [api, cluster, metrics] = await Promise.all([
          address(apiPort),
          address(7946, peerPort),
          address(9090),
        ])
        return { name, api, cluster, metrics }
      }),
    )
    const members = Object.fromEntries(
      addresses.map(({ name, api, cluster }) => [name, { api, cluster }]),
    )
    const planned = addresses.map(async ({ name, api, cluster, metrics }) => {
      const dataDir = path.join(directory, name)
      const config = path.join(dataDir, 'config.yaml')
      await mkdir(dataDir, { recursive: true })
      const text = stringify({
        node: { id: name, data_dir: dataDir },
        api: { listen: api },
        metrics: { listen: metrics },
        coordination: {
          cluster: {
            name: 'dev',
            bind_addr: cluster,
            members,
            election_timeout: electionTimeoutMs,
          },
          // An election must not look like a network partition.
          partition: {
            detection_timeout: Math.max(defaultDetectionMs, 2 * electionTimeoutMs + 2_000),
          },
        },
        // A node that ends in order is started again, as a service manager would do.
        hooks: { restart: 'kill -TERM {pid}' },
      })
      await writeFile(config, text)
      return { name, config, api: `http://${api}`, child: null, stopping: false }
    })
    return new LocalCluster(await Promise.all(planned), program)
  }

  running(): { readonly name: string; readonly api: string; readonly pid: number }[] {
    return this.#members.flatMap(({ name, api, child }) =>
      child?.pid === undefined || hasExited(child) ? [] : [{ name, api, pid: child.pid }],
    )
  }

  async startAll(): Promise<void> {
    await Promise.all(this.#members.map(({ name }) => this.start(name)))
  }

  /** Resolves when the node has a leader. @throws with what it printed when it ends before. */
  async start(name: string): Promise<void> {
    const member = this.#member(name)
    const child = spawnNode(
      [this.#program, 'server', 'start', '--config', member.config, '--end-with-stdin'],
      (line) => {
        if (!member.stopping) console.error(`${name}: ${line}`)
      },
    )
    member.child = child
    member.stopping = false
    child.once('exit', (code) => {
      if (code === 0 && !member.stopping) this.start(name).catch(console.error)
    })
    while (!(await isReady(member.api))) {
      if (hasExited(child))
        throw new CaxtonError(
          'ERR_NOT_STARTED',
          500,
          `${name} ended with ${child.exitCode ?? child.signalCode}`,
          { help: 'see its message above' },
        )
      await new Promise((resolve) => setTimeout(resolve, 50))
    }
  }

  /** SIGKILL: nothing is flushed, nobody is told. */
  async kill(name: string): Promise<void> {
    await end(this.#member(name), 'SIGKILL')
  }

  async stopAll(): Promise<void> {
    await Promise.all(this.#members.map((member) => end(member, 'SIGTERM')))
  }

  #member(name: string): Member {
    const member = this.#members.find((candidate) => candidate.name === name)
    if (member === undefined) throw new Error(`there is no node ${name}`)
    return member
  }
}

async function isReady(api: string): Promise<boolean> {
  return fetch(`${api}/readyz`).then(
    ({ ok }) => ok,
    () => false,
  )
}

function end(member: Member, signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
  member.stopping = true
  return stopNode(member.child, signal)
}

/** Nodes that have data look for each other at the addresses of their last run. */
async function earlierPeerPort(config: string): Promise<number | undefined> {
  try {
    const { coordination } = parse(await readFile(config, 'utf8')) as {
      coordination: { cluster: { bind_addr: string } }
    }
    return Number(new URL(`tcp://${coordination.cluster.bind_addr}`).port)
  } catch {
    return undefined
  }
}

/** The wanted port when it is free, else any. */
async function freePort(wanted: number): Promise<number | undefined> {
  const [port] = await probePorts([wanted]).catch(() => probePorts([0]))
  return port
}
