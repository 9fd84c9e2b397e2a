import type { Command } from 'commander'
import type { PartitionView } from '../control/partition.js'
import type { ClusterStatus } from '../control/status.js'
import { ApiClient, bodyOf } from './api-client.js'
import { duration, print, printSilent, printTable, size } from './output.js'
import type { Silent } from './output.js'
import { readDurationMs } from './flags.js'

interface MemberRow {
  readonly id: string
  readonly status: string
  readonly last_seen_ms: number
  readonly agents: number
  readonly address: string | null
  readonly version: string | null
  readonly cpu_percent: number | null
  readonly memory_bytes: number | null
}

/** What shows the cluster, and changes nothing. */
export function clusterViews(cluster: Command): void {
  cluster
    .command('members')
    .description('list the nodes and their health')
    .option('--wide', 'also show addresses, versions and load')
    .action(async ({ wide }: { wide?: boolean }, command: Command) => {
      const answer = await ApiClient.of(command).get<{ members: MemberRow[] }>(
        '/v1/cluster/members',
      )
      print(command, answer, ({ members }) => printMembers(members, wide === true))
    })
  cluster
    .command('status')
    .description('show whether this node reaches a majority and accepts writes')
    .action(async (_flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).get<ClusterStatus>('/v1/cluster')
      print(command, answer, printStatus)
    })
  cluster
    .command('performance')
    .description('compare latencies with their targets')
    .action(async (_flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).get<PerformanceAnswer>('/v1/performance')
      print(command, answer, printPerformance)
    })
  connectivity(cluster)
  consistency(cluster)
}

function printMembers(members: readonly MemberRow[], isWide: boolean): void {
  const headings = ['NODE-ID', 'STATUS', 'LAST-SEEN', 'AGENTS']
  const more = isWide ? ['ADDRESS', 'VERSION', 'CPU', 'MEMORY'] : []
  const rows = members.map((member) => {
    const { id, status, last_seen_ms: seenMs, agents, address, version } = member
    const { cpu_percent: cpu, memory_bytes: memory } = member
    const seen = seenMs < 1_000 ? 'now' : `${duration(Math.round(seenMs / 1_000) * 1_000)} ago`
    const common = [id, status, seen, agents]
    if (!isWide) return common
    return [...common, address, version, percent(cpu), memory === null ? null : size(memory)]
  })
  printTable([...headings, ...more], rows)
}

export const percent = (value: number | null): string | null =>
  value === null ? null : `${Math.round(value)}%`

function printStatus(answer: ClusterStatus): void {
  const { status, operations, queued_writes, nodes, leader, notes } = answer
  console.log(`Status: ${status}`)
  if (status === 'STANDBY') {
    console.log('Operations: none; `caxton cluster start` resumes the nodes')
    return
  }
  console.log(`Operations: ${operations}`)
  console.log(`Queued writes: ${queued_writes}`)
  console.log(`Nodes: ${nodes.active}/${nodes.total} active`)
  console.log(`Leader: ${leader ?? 'unknown'}`)
  for (const note of notes) console.log(`Note: ${note}`)
}

interface PerformanceAnswer {
  readonly metrics: readonly {
    readonly metric: string
    readonly target_ms: number
    readonly actual_ms: number | null
    readonly status: string
  }[]
  readonly silent: readonly Silent[]
}

function printPerformance({ metrics, silent }: PerformanceAnswer): void {
  const marks: Readonly<Record<string, string>> = { OK: '✓ OK', DEGRADED: '✗ DEGRADED' }
  printTable(
    ['METRIC', 'TARGET', 'ACTUAL', 'STATUS'],
    metrics.map(({ metric, target_ms, actual_ms, status }) => [
      metric,
      duration(target_ms),
      actual_ms === null ? 'n/a' : duration(actual_ms),
      marks[status] ?? status,
    ]),
  )
  printSilent(silent)
}

function connectivity(cluster: Command): void {
  cluster
    .command('ping')
    .description('ping a node, directly and through another node')
    .argument('<node>')
    .action(async (node: string, _flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).post<{
        paths: { path: string; rtt_ms: number | null; result: string }[]
      }>('/v1/cluster/ping', { node })
      print(command, answer, ({ paths }) => {
        const rows = paths.map(({ path, rtt_ms, result }) => [
          path,
          rtt_ms === null ? null : duration(rtt_ms),
          result,
        ])
        printTable(['PATH', 'RTT', 'RESULT'], rows)
      })
      if (answer.paths.every(({ rtt_ms }) => rtt_ms === null)) process.exitCode = 1
    })
  cluster
    .command('watch')
    .description('follow cluster events')
    .option('--for <duration>', 'exit after this time, such as 30s', readDurationMs)
    .action(watch)
  cluster
    .command('detect-partition')
    .description('check for a network partition; exit code 2 if there is one')
    .option(
      '--resolve-strategy <strategy>',
      'auto, or manual to hold queued writes until `resolve-partition`',
    )
    .action(detect)
}

async function watch(flags: { readonly for?: number }, command: Command): Promise<void> {
  if (flags.for !== undefined) setTimeout(() => process.exit(0), flags.for).unref()
  for await (const line of ApiClient.of(command).lines('/v1/cluster/events')) {
    if (!line.startsWith('data: ')) continue
    const notice = JSON.parse(line.slice('data: '.length)) as { level: string; text: string }
    print(command, notice, ({ level, text }) => console.log(`[${level.toUpperCase()}] ${text}`))
  }
}

async function detect(
  flags: { readonly resolveStrategy?: string },
  command: Command,
): Promise<void> {
  const api = ApiClient.of(command)
  if (flags.resolveStrategy !== undefined) {
    await api.post('/v1/partition/strategy', { strategy: flags.resolveStrategy })
  }
  const answer = await api.get<PartitionView>('/v1/partition')
  print(command, answer, ({ partitioned, sides, healing }) => {
    if (partitioned) console.log('WARNING: Network partition detected')
    else console.log('No partition: all nodes answer')
    for (const [position, { nodes, side }] of partitioned ? sides.entries() : []) {
      console.log(`Partition ${position === 0 ? 'A' : 'B'}: [${nodes.join(', ')}] (${side})`)
    }
    if (healing === 'manual') {
      console.log('Healing: manual; queued writes wait for `caxton cluster resolve-partition`')
    }
  })
  if (answer.partitioned) process.exitCode = 2
}

interface VerifyAnswer {
  readonly rows: readonly {
    readonly node: string
    readonly applied: number
    readonly digest: string
    readonly disk: string
    readonly status: string
  }[]
  readonly silent: readonly Silent[]
  readonly sound: boolean
}

function consistency(cluster: Command): void {
  cluster
    .command('verify')
    .description('compare the states of all nodes; exit code 1 when one differs or is missing')
    .option('--deep', 'also verify their logs on disk')
    .option('--node <node>', 'check only this node')
    .action(async (flags: { deep?: boolean; node?: string }, command: Command) => {
      const answer = await ApiClient.of(command).post<VerifyAnswer>(
        '/v1/cluster/verify',
        bodyOf(flags),
      )
      print(command, answer, printVerified)
      if (!answer.sound) process.exitCode = 1
    })
  cluster
    .command('compare-state')
    .description('show the log position and state hash of each node')
    .action(async (_flags: unknown, command: Command) => {
      const answer = await ApiClient.of(command).get<{
        rows: Record<string, string | number>[]
        silent: Silent[]
      }>('/v1/partition/compare')
      print(command, answer, ({ rows, silent }) => {
        const keys = ['node', 'term', 'commit', 'applied', 'hash', 'agents', 'queued']
        printTable(
          [
            'NODE',
            'TERM',
            'COMMIT',
            'APPLIED',
            'STATE-HASH',
            'AGENTS',
            'QUEUED',
            'LAST-CONTACT',
            'VERDICT',
          ],
          rows.map((row) => [
            ...keys.map((key) => row[key]),
            `${duration(Number(row.last_contact_ms))} ago`,
            row.verdict,
          ]),
        )
        printSilent(silent)
      })
    })
}

function printVerified({ rows, silent }: VerifyAnswer): void {
  const bad = rows.filter(({ status }) => status !== 'OK')
  for (const { node, status, disk } of bad) {
    console.log(`ERROR: ${node} state corruption detected`)
    console.log(status === 'CORRUPT' ? '  its state differs from that of the others' : `  ${disk}`)
  }
  printTable(
    ['NODE', 'APPLIED', 'DIGEST', 'DISK', 'STATUS'],
    rows.map(({ node, applied, digest, disk, status }) => [
      node,
      applied,
      digest.slice(0, 12),
      disk.split(':')[0],
      status,
    ]),
  )
  printSilent(silent)
}
