import { open, readFile, readdir, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { electionTimeoutMs, inPackage } from '../support/commands.js'
import { founders, siteTest } from '../support/site.js'
import type { Site } from '../support/site.js'
import { s3ServerMissing, says, serveS3, startEmptyNode } from '../support/steps.js'
import type { Step } from '../support/steps.js'

const counter = `export default async ({ content }, ctx) => {
  if (content === 'fail') throw new Error('timeout at the warehouse')
  ctx.state.set('count', (ctx.state.get('count') ?? 0) + 1)
  return ctx.state.get('count')
}`
const survivors = ['node-1', 'node-3', 'new-node']
const count = (site: Site): Promise<{ content: unknown }> =>
  site.call('node-1', '/v1/ask', { receiver: 'processor-1', conversation_id: 'abc-123' })

async function loseNode(site: Site): Promise<void> {
  await site.joinOthers()
  await site.deploy('processor-1', counter)
  await site.deploy('cleaner', counter, { priority: 'low' })
  const slow = await site.serve(
    createServer((socket) => setTimeout(() => socket.resume().end('HTTP/1.0 200 OK\r\n\r\n'), 200)),
  )
  await site.deploy('processor-5', `export default (_, ctx) => ctx.fetch('http://${slow}')`, {
    hosts: [slow],
  })
  await site.kill('node-2')
  await says('/v1/cluster/members', /"failed"/)(site)
}

async function cutOff(site: Site): Promise<void> {
  await site.whole(survivors)
  await site.cut('node-3')
  await says('/v1/cluster', /DEGRADED/, 'node-3')(site)
  await site.call('node-3', '/v1/messages', {
    messages: Array(142).fill({ receiver: 'processor-1' }),
  })
  await says('/v1/cluster', /HEALTHY.*"active":2/)(site)
}

async function assertRestored(site: Site): Promise<void> {
  const { content } = await count(site)
  if (content !== 143)
    throw new Error(`the backup had counted 142 messages, and the next one is ${String(content)}`)
}

/** The machine of node-2 was replaced, and a byte on the new disk rots. */
async function damageNode(site: Site): Promise<void> {
  await site.shell('node-1', 'caxton emergency resume')
  await rm(site.path('node-2/var/caxton'), { recursive: true })
  site.start('node-2', 'caxton server start --join node-1:7946')
  await site.whole([...founders, 'new-node'])
  const mark = 'this will rot'
  await site.call('node-2', '/v1/ask', { receiver: 'cleaner', content: mark })
  const files = await readdir(site.path('node-2/var/caxton/raft/caxton'), {
    recursive: true,
    withFileTypes: true,
  })
  for (const { parentPath, name } of files.filter((file) => file.isFile())) {
    const file = await open(`${parentPath}/${name}`, 'r+')
    const offset = (await file.readFile()).indexOf(mark)
    if (offset >= 0) await file.write('X', offset)
    await file.close()
  }
}

async function beginFailing(site: Site): Promise<void> {
  await site.shell(
    'node-1',
    'caxton cluster shed-load --percentage 0; caxton send processor-1 fail',
  )
  await says('/v1/agents/processor-1', /warehouse/)(site)
}

const steps: readonly Step[] = [
  ['init-ca', /written: .*ca\.crt/],
  ['cat >', /^$/],
  ['members', /NODE-ID +STATUS +LAST-SEEN +AGENTS\n.*node-2 +failed/s, { before: loseNode }],
  ['remove', /node-2 +forget +removed/],
  ['performance', /METRIC +TARGET +ACTUAL +STATUS\n.*Message routing P99 +1ms/s],
  ['queue stats', /QUEUE +NODE +DEPTH/],
  [
    'slow',
    /AGENT-ID +AVG-LATENCY +P99-LATENCY\nprocessor-5/,
    { before: (site) => site.call('node-1', '/v1/ask', { receiver: 'processor-5' }) },
  ],
  ['resources', /NODE +CPU +MEMORY +AGENTS\nnode-1/],
  ['suspend', /processor-5 suspended/],
  ['add-node', /new-node +join +joined/, { before: startEmptyNode }],
  ['rebalance', /AGENT +FROM +TO +RESULT\n.*new-node +moved/],
  ['drain', /left: 0/],
  [
    'detect-partition',
    /WARNING: Network partition detected\nPartition A: \[new-node, node-1\] \(majority\)\nPartition B: \[node-3\] \(minority\)/,
    { before: cutOff, code: 2 },
  ],
  ['status', /Status: HEALTHY \(majority partition\)/],
  [
    'status',
    /Status: DEGRADED \(minority partition\)\nOperations: READ-ONLY\nQueued writes: 142/,
    { on: 'node-3' },
  ],
  ['queue stats', /partition-outbox +node-3 +142/, { on: 'node-3', code: 1 }],
  [
    'ping',
    /node-3 +[\d.]+m?s +ok/,
    { before: (site) => site.heal('node-3').then(() => site.whole(survivors)) },
  ],
  [
    'watch',
    /\[INFO\] Partition healed, merging state.*Replaying 142 queued messages.*Cluster synchronized/s,
    { on: 'node-3' },
  ],
  ['verify', /node-3 +\d+ +\w+ +not read +OK/],
  ['upgrade start', /PHASE: Rolling upgrade\nPROGRESS: 0\/3/],
  [
    'upgrade status',
    /PROGRESS: 1\/3 nodes upgraded\nCANARY: Healthy for.*\nETA: /,
    { before: says('/v1/upgrade', /1\/3/) },
  ],
  ['rollback', /PHASE: Rolling back/],
  ['backup create', /backup-\d{8}-\d{4} /, { before: says('/v1/upgrade', /Rolled back/) }],
  ['backup verify', /verified/],
  ['stop --all', /node-1 +stop +on standby/, { before: count }],
  ['restore', /ready/],
  ['start --verify', /verified: 3 nodes have the same state/],
  [
    'cert-status',
    /NODE-ID +EXPIRES-IN +STATUS\n.*node-1 +364 days +OK/s,
    { before: assertRestored },
  ],
  ['rotate-certs', /node-1 +364 days +INSTALLED/],
  ['rolling-restart', /(restart +runs 1\.1\.0.*){3}/s],
  ['--all-agents', /NODE +STOPPED/],
  ['--cluster', /on standby/],
  [
    '--preserve-state',
    /state: backup-/,
    { before: (site) => site.shell('node-1', 'caxton cluster start --verify') },
  ],
  ['verify --deep', /ERROR: node-2 state corruption detected/i, { before: damageNode, code: 1 }],
  ['isolate', /node-2 +demote/],
  ['rebuild', /matches the others/],
  ['verify --node', /node-2 +\d+ +\w+ +not read +OK/],
  ['rejoin', /accept agents +enabled/],
  ['memory stats', /NODE +USED +LIMIT +AGENTS/],
  ['--priority low', /suspended\n +cleaner\n$/],
  ['gc', /FREED/],
  ['shed-load', /20% of the conversations/],
  ['caxton_cluster_', /_nodes_alive 4\n.*_nodes_failed 0\n.*_gossip_latency_ms [\d.]*[1-9]/s],
  ['caxton_agent_', /_message_latency_p99 \d.*_crashes_total 0.*_memory_used_bytes \d/s],
  ['caxton_system_', /_cpu_usage_percent \d.*_memory_available_bytes [1-9]/s],
  ['--resolve-strategy', /Healing: manual/],
  ['compare-state', /VERDICT\n.*equal/s],
  ['resolve-partition', /REPLAYED/],
  ['activate', /all +open +0%/, { before: beginFailing }],
  ['--error-cascade', /processor-1.*warehouse/s],
  ['reset', /half-open/],
  ['abc-123', /client +processor-1 +request .* ok/],
  ['profile', /FUNCTION +SELF +TOTAL/],
  ['dump', /written: .* from 4 nodes/],
  ['analyze', /COUNT +AGENT +REASON +SAMPLE\n\d+ +processor-1 +timeout/],
  ['diff', /node-1 matches/],
]

/** Its only message becomes a dead letter, since the agent is deleted while it waits. */
async function buryMessage(site: Site): Promise<void> {
  const source = `export default ({ content }, ctx) => ctx.log('heard', content)`
  await site.deploy('diary', source)
  await site.shell(
    'node-1',
    'caxton agent suspend diary; caxton send diary news; caxton agent delete diary',
  )
  await site.deploy('diary', source)
}

async function restartNode(site: Site): Promise<void> {
  await site.kill('node-3')
  site.start('node-3', 'caxton server start --config /etc/caxton/config.yaml')
  await site.whole([...founders, 'new-node'])
}

/** The commands in prose and tables that the procedures lack. Each is given in full. */
const proseSteps: readonly Step[] = [
  ['caxton circuit-breaker reset', /closed/],
  ['caxton agents resume --priority low', /1 agents resumed\n +cleaner\n$/],
  ['caxton agent delete processor-1', /processor-1/],
  ['caxton queue replay', /replayed: 1\n/, { before: buryMessage }],
  ['caxton agent logs diary', /heard news/, { before: says('/v1/agents/diary', /"messages":1/) }],
  ['caxton send diary more', /sent, conversation/],
  ['caxton cluster resolve-partition', /REPLAYED/],
  ['caxton emergency stop', /--all-agents, --cluster, or --preserve-state/, { code: 1 }],
  ['caxton emergency stop --cluster', /on standby/],
  ['caxton cluster start', /node-1 +start +started/],
  ['caxton emergency resume', /NODE +AGENTS/, { before: restartNode }],
  ['caxton backup create --destination /var/lib/backup', /backup-\d{8}/],
  ['caxton cluster upgrade finalize', /nothing to finalize/],
  ['caxton cluster upgrade start --version v1.2.0 --canary-duration 1h', /PROGRESS: 0\/4/],
  ['caxton cluster upgrade', /PHASE: /],
]

/** The commands of a page in their order, also those that `watch` repeats. */
function commandsOf(page: string): string[] {
  const script = [...page.matchAll(/```bash\n(.*?)```/gs)]
    .map(([, block]) => block)
    .join('')
    .replaceAll('\\\n', '')
  return (
    script.replace(/^watch .*'(.*)'$/gm, '$1').match(/^cat >[^]*?^EOF$|^(caxton|curl) .*/gm) ?? []
  )
}

/** Fills in the id of the backup, shortens waits, lengthens the election timeout, and keeps files inside the site. */
function adapt(line: string, backup: string): string {
  const adapted = line
    .replace(/backup-\d{8}-\d{4}/, backup)
    .replace(
      'bootstrap_expect: 3 }',
      `bootstrap_expect: 3, election_timeout: ${electionTimeoutMs} }`,
    )
    .replace('--duration 60s', '--duration 1s')
    .replace('cluster watch', 'cluster watch --for 3s')
    .replace(' /backup/', ' /var/lib/backup/')

  return s3ServerMissing === null ? adapted : adapted.replace('s3://', '/var/lib/')
}

siteTest(
  `the procedures work as written, in their order (${s3ServerMissing ?? 'with an S3 server'})`,
  async (t, site) => {
    if (s3ServerMissing === null) await serveS3(t, site)
    // CAXTON_RUNBOOK names an operator's own page with the same steps.
    const lines = commandsOf(
      await readFile(process.env.CAXTON_RUNBOOK ?? inPackage('docs/procedures.md'), 'utf8'),
    )
    lines.push(...proseSteps.map(([line]) => line))
    const left = [...steps, ...proseSteps]
    let backup = ''

    for (const line of lines) {
      if (line.startsWith('caxton server start')) {
        site.start('node-1', line)
        continue
      }
      const [words, wanted, { on = 'node-1', code = 0, before } = {}] = left.shift() as Step
      t.true(line.includes(words), `${line} is not ${words}`)
      await before?.(site)
      const ran = await site.shell(on, adapt(line, backup))
      site.transcript.push(`${on}$ ${line}\n${ran.output}`)
      t.regex(ran.output, wanted, line)
      t.is(ran.code, code, line)
      backup = /backup-\d{8}-\d{4}(-\d+)?/.exec(ran.output)?.[0] ?? backup
    }
    t.deepEqual(left, [])
  },
)
