import { createInterface } from 'node:readline/promises'
import { setTimeout } from 'node:timers/promises'
import type { Command } from 'commander'
import type { CratonClient, ErasureJob } from '../../client/client.js'
import type { ErasureReport, RowChange } from '../../core/erasure-report.js'
import { CratonError } from '../../core/errors.js'
import { common, connect, patient, print } from '../run.js'

const pollMs = 500
const backupAdvice =
  'If there are earlier backups: craton-backup forget --data-dir PATH /backups/*.keys'

/** `craton-admin erase STREAM`. */
export function addEraseCommand(program: Command): void {
  program
    .command('erase')
    .description(
      'make a stream permanently unreadable in the log, tables and backups; proofs stay valid',
    )
    .argument('<STREAM>')
    .option('--dry-run', 'only report which rows would change')
    .option('--yes', 'erase without asking; erasing cannot be undone')
    .action(erase)
}

/** `craton-admin tenant erase`. */
export function addTenantEraseCommand(tenant: Command): void {
  tenant
    .command('erase')
    .description("destroy a tenant's key and tables permanently; proofs stay valid")
    .requiredOption('--id <NUMBER>', 'tenant number')
    .option('--yes', 'erase without asking; erasing cannot be undone')
    .action(eraseTenant)
}

async function eraseTenant(
  { id, yes }: { readonly id: string; readonly yes?: true },
  command: Command,
): Promise<void> {
  if (!/^\d{1,15}$/.test(id))
    throw new CratonError(
      'invalid_request',
      `--id is ${id}; it must be a number from craton-admin tenant list`,
    )
  const options = common(command)
  const client = connect(options, patient)
  if (yes !== true) {
    requireTerminal('confirm with --yes')
    await ask(`tenant ${id} with all its events and tables`)
  }
  const { job } = await client.eraseTenant(Number(id))
  const answer = await awaitJob(client, job)
  print(options, { job, ...answer }, () => `tenant ${id} is erased on every node\n${backupAdvice}`)
}

async function erase(
  stream: string,
  { dryRun, yes }: { readonly dryRun?: true; readonly yes?: true },
  command: Command,
): Promise<void> {
  const options = common(command)
  const client = connect(options, patient)
  if (dryRun === true) {
    const report = await client.previewErasure(stream)
    print(options, report, () => `${describe(report)}\nnothing was erased`)
    return
  }
  if (yes !== true) await confirm(client, stream)
  const { job } = await client.erase(stream)
  const answer = await awaitJob(client, job)
  print(options, { job, ...answer }, () =>
    [
      `${stream} is erased on every node`,
      ...(answer.changes === undefined ? [] : [describe(answer.changes)]),
      backupAdvice,
    ].join('\n'),
  )
}

/** Shows the report and asks. @throws invalid_request unless the answer is yes. */
async function confirm(client: CratonClient, stream: string): Promise<void> {
  requireTerminal('see its effect with --dry-run, and confirm with --yes')
  console.error('replaying the log without the stream…')
  console.error(describe(await client.previewErasure(stream)))
  await ask(stream)
}

function requireTerminal(advice: string): void {
  if (process.stdin.isTTY && process.stderr.isTTY) return
  throw new CratonError('invalid_request', `erasing cannot be undone; ${advice}`)
}

async function ask(subject: string): Promise<void> {
  const terminal = createInterface({ input: process.stdin, output: process.stderr })
  const ended = new Promise<string>((resolve) =>
    terminal.once('close', () => {
      resolve('')
    }),
  )
  const question = terminal.question(`Erase ${subject}? This cannot be undone. [y/N] `)
  const answer = await Promise.race([question.catch(() => ''), ended])
  terminal.close()
  if (!/^y(es)?$/i.test(answer.trim()))
    throw new CratonError('invalid_request', 'not confirmed; nothing was erased')
}

async function awaitJob(client: CratonClient, job: string): Promise<ErasureJob> {
  for (let told = ''; ;) {
    await setTimeout(pollMs)
    const answer = await client.job(job)
    if (answer.state === 'done') return answer
    const reasons = answer.waits_for.join('; ')
    if (reasons !== told) console.error(`waiting: ${reasons}`)
    told = reasons
  }
}

/** Values and errors come from events, so they are printed as JSON, without control characters. */
function describe(report: ErasureReport): string {
  const { tables, parked, parked_count: parkedCount, failed_migrations: migrations } = report
  const lines = tables.flatMap(({ table, changed, removed, added, erased, rows }) => [
    `${table}: other streams' rows: ${changed} changed, ${removed} removed, ${added} added; the stream's own: ${erased} erased`,
    ...rows.map((row) => `  ${describeRow(row)}`),
  ])
  if (parkedCount > 0) lines.push(`events that no longer apply and are parked: ${parkedCount}`)
  for (const { table, position, error } of parked)
    lines.push(`  position ${position} in ${table}: ${JSON.stringify(error)}`)
  for (const { name, error } of migrations)
    lines.push(`migration ${name} no longer applies: ${JSON.stringify(error)}`)
  return lines.length === 0 ? 'no row of a projection changes' : lines.join('\n')
}

function describeRow({ change, position, key, before, after }: RowChange): string {
  if (before === undefined || after === undefined) {
    const row = before ?? after
    return `${change} ${row === undefined ? `the row of position ${position}` : JSON.stringify(row)}`
  }
  const columns = Object.keys({ ...before, ...after })
    .filter((name) => before[name] !== after[name])
    .map((name) => `${name} ${JSON.stringify(before[name])} -> ${JSON.stringify(after[name])}`)
  return `${change} ${JSON.stringify(key)}: ${columns.join(', ')}`
}
