import type { ChildProcess } from 'node:child_process'
import { execFile, spawn } from 'node:child_process'
import { mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { setTimeout as delay } from 'node:timers/promises'
import { promisify } from 'node:util'
import type { EtcdRequest } from './etcd-requests.js'
import { EtcdConnection, getRequest, putRequest } from './etcd-requests.js'
import { measureLoad } from './measure-load.js'
import { cpuSecondsOf, killChildren, residentBytesOf } from './processes.js'
import { percentile } from './statistics.js'
import type { LoadedSystem, LoadShape, LoadSample } from './systems.js'
import { firstPutsCount, leadMs } from './systems.js'

const run = promisify(execFile)

/** Debian's packages of what the comparison needs. */
const neededPrograms = [
  { program: 'etcd', debianPackage: 'etcd-server' },
  { program: 'etcdctl', debianPackage: 'etcd-client' },
  { program: 'h2load', debianPackage: 'nghttp2-client' },
]

/** Which programs of the comparison are missing, with the command that installs them; null when all are there. */
export async function whatIsMissing(): Promise<string | null> {
  const missing = []
  for (const needed of neededPrograms) {
    const found = await run('sh', ['-c', `command -v ${needed.program}`]).catch(() => null)
    if (found === null) missing.push(needed)
  }
  if (missing.length === 0) return null
  const programs = missing.map(({ program }) => program).join(', ')
  const packages = missing.map(({ debianPackage }) => debianPackage).join(' ')
  return `${programs} not found; on Debian: apt-get install ${packages}`
}

/** Three etcd processes on loopback, loaded with prepared requests for one key. */
export class EtcdSystem implements LoadedSystem {
  readonly name: string
  readonly #directory: string
  readonly #children: ChildProcess[]
  readonly #leader: string

  private constructor(directory: string, children: ChildProcess[], leader: string, name: string) {
    this.#directory = directory
    this.#children = children
    this.#leader = leader
    this.name = name
  }

  /** @param ports six free ports. */
  static async start(
    directory: string,
    ports: readonly number[],
    signal: AbortSignal,
  ): Promise<EtcdSystem> {
    await mkdir(directory, { recursive: true })
    const members = [0, 1, 2].map((position) => ({
      name: `n${position + 1}`,
      client: `http://127.0.0.1:${ports[2 * position]}`,
      peer: `http://127.0.0.1:${ports[2 * position + 1]}`,
    }))
    const cluster = members.map(({ name, peer }) => `${name}=${peer}`).join(',')
    const children = members.map((member) => startMember(member, cluster, directory))
    try {
      const endpoints = members.map(({ client }) => client).join(',')
      const leader = await waitForLeader(endpoints, signal)
      const { stdout } = await run('etcd', ['--version'])
      const [, version = ''] = /etcd Version: (\S+)/.exec(stdout) ?? []
      return new EtcdSystem(directory, children, leader, `etcd ${version}`)
    } catch (error) {
      await killChildren(children)
      throw error
    }
  }

  /** h2load measures from the actual send time, so the open loop runs in this process. */
  loaderOf({ rate = null }: LoadShape): string {
    return rate === null ? 'h2load' : 'node:http2'
  }

  async load(shape: LoadShape, signal: AbortSignal): Promise<LoadSample> {
    using connection = await EtcdConnection.open(this.#leader, signal)
    const put = putRequest(shape.payloadBytes)
    if (shape.load === 'get') await connection.call(put)
    const request = shape.load === 'get' ? getRequest() : put
    const servers = { pids: this.pids, collectionsFile: null }
    return await (this.loaderOf(shape) === 'h2load'
      ? this.#runH2load(shape, request, signal)
      : measureLoad(shape, () => connection.call(request), servers, signal))
  }

  async stop(): Promise<void> {
    await killChildren(this.#children)
    await rm(this.#directory, { recursive: true, force: true })
  }

  get pids(): readonly number[] {
    return this.#children.flatMap(({ pid }) => (pid === undefined ? [] : [pid]))
  }

  async #runH2load(
    shape: LoadShape,
    { method, path, body }: EtcdRequest,
    signal: AbortSignal,
  ): Promise<LoadSample> {
    const request = join(this.#directory, 'request.bin')
    const log = join(this.#directory, 'h2load.log')
    await writeFile(request, body)
    await rm(log, { force: true })
    const callsBefore = await this.#successfulCalls(method)
    const cpuBefore = cpuSecondsOf(this.pids)
    const words = h2loadArguments(shape, request, log, `${this.#leader}${path}`)
    const { stdout } = await run('h2load', words, { signal })
    const cpuSeconds = cpuSecondsOf(this.pids) - cpuBefore
    const calls = (await this.#successfulCalls(method)) - callsBefore
    const [, answered = '0', failed = '0'] = /(\d+) succeeded, (\d+) failed/.exec(stdout) ?? []
    // gRPC reports its errors with HTTP status 200, which h2load counts as a success.
    const succeeded = Math.min(Number(answered), calls)
    const latencies = (await readFile(log, 'utf8')).trimEnd().split('\n').map(durationUs)
    latencies.sort((left, right) => left - right)
    const [, perSecond] = /([\d.]+) req\/s/.exec(stdout) ?? []
    const seconds = shape.load === 'first' ? Number(answered) / Number(perSecond) : shape.seconds
    return {
      operationsPerSecond: succeeded / seconds,
      failed: Number(failed) + Number(answered) - succeeded,
      p50Us: percentile(latencies, 0.5),
      p99Us: percentile(latencies, 0.99),
      p999Us: percentile(latencies, 0.999),
      // Both the count of calls and the CPU time include the warm-up.
      serverCpuUs: (cpuSeconds * 1e6) / Math.max(1, calls),
      serverBytes: residentBytesOf(this.pids),
      megabytesPerSecond: (succeeded * shape.payloadBytes) / seconds / 1e6,
    }
  }

  async #successfulCalls(method: EtcdRequest['method']): Promise<number> {
    const metrics = await (await fetch(`${this.#leader}/metrics`)).text()
    const prefix = `grpc_server_handled_total{grpc_code="OK",grpc_method="${method}",`
    const line = metrics.split('\n').find((each) => each.startsWith(prefix))
    return Number(line?.split(' ').at(-1) ?? 0)
  }
}

interface EtcdMember {
  readonly name: string
  readonly client: string
  readonly peer: string
}

function startMember(
  { name, client, peer }: EtcdMember,
  cluster: string,
  directory: string,
): ChildProcess {
  const flags = {
    name,
    'data-dir': join(directory, name),
    'listen-client-urls': client,
    'advertise-client-urls': client,
    'listen-peer-urls': peer,
    'initial-advertise-peer-urls': peer,
    'initial-cluster': cluster,
    'initial-cluster-state': 'new',
    'quota-backend-bytes': String(8 * 2 ** 30),
    'log-level': 'error',
    logger: 'zap',
  }
  const words = Object.entries(flags).map(([flag, value]) => `--${flag}=${value}`)
  return spawn('etcd', words, { stdio: 'ignore' })
}

interface EndpointStatus {
  readonly Endpoint: string
  readonly Status: {
    readonly header: { readonly member_id: number }
    readonly leader: number
  }
}

async function endpointStatus(endpoints: string): Promise<EndpointStatus[]> {
  const words = ['--endpoints', endpoints, 'endpoint', 'status', '-w', 'json']
  const { stdout } = await run('etcdctl', words, { env: { ...process.env, ETCDCTL_API: '3' } })
  return JSON.parse(stdout) as EndpointStatus[]
}

async function waitForLeader(endpoints: string, signal: AbortSignal): Promise<string> {
  for (let attempt = 0; attempt < 60; attempt += 1) {
    await delay(250, undefined, { signal })
    const statuses = await endpointStatus(endpoints).catch(() => [])
    const leader = statuses.find(
      ({ Status }) => Status.leader !== 0 && Status.header.member_id === Status.leader,
    )
    if (leader !== undefined && statuses.length === 3) return leader.Endpoint
  }
  throw new Error('etcd elected no leader within 15 s')
}

function h2loadArguments(
  { load, clients, seconds }: LoadShape,
  request: string,
  log: string,
  url: string,
): string[] {
  const connections = connectionsFor(clients)
  return [
    ...['-t', '1', '-c', String(connections), '-m', String(clients / connections)],
    ...(load === 'first'
      ? ['-n', String(firstPutsCount)]
      : ['-D', `${seconds * 1_000}ms`, '--warm-up-time', `${leadMs}ms`]),
    ...['-d', request, '--log-file', log],
    ...['-H', 'content-type: application/grpc', '-H', 'te: trailers'],
    url,
  ]
}

/** h2load is fastest with few connections and many streams; the streams of all connections together are the clients. */
function connectionsFor(clients: number): number {
  const wanted = clients < 16 ? 1 : Math.min(20, Math.max(4, Math.round(Math.sqrt(clients))))
  for (let connections = wanted; connections > 1; connections -= 1) {
    if (clients % connections === 0) return connections
  }
  return 1
}

// A line of h2load's log: start time, status, duration in microseconds.
const durationUs = (line: string): number => Number(line.split('\t')[2] ?? 0)
