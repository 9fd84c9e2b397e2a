import { randomUUID } from 'node:crypto'
import { Option } from 'commander'
import type { Command } from 'commander'

import { ClustorError } from '../../base/errors.js'
import { operateAtLeader } from '../../client/client.js'
import type { ScriptResult } from '../../database/tasks/script.js'
import { sqlAccess } from '../../database/tasks/sql-operation.js'
import type { SqlAccess } from '../../database/tasks/sql-operation.js'
import { connect, connectToAny, unlessInterrupted } from '../connect.js'
import type { CommandContext } from '../context.js'
import { addClientFlags, readPositive } from '../flags.js'
import { addLogFlags } from '../log-flags.js'
import { progressNotes } from '../progress-notes.js'
import { workTimeoutMs } from '../snapshot-work.js'
import { placementOfImport, withApplicationNode } from '../sql/application-node.js'
import { createDatabase, hostedMachine } from '../sql/hosted-database.js'
import { ImportSource } from '../sql/import-source.js'
import { printRows } from '../sql/print-rows.js'
import type { SalvageFlags } from '../sql/salvage.js'
import { defaultListen, serve } from '../sql/serve.js'
import type { ServeFlags } from '../sql/serve.js'
import { exportFile, importFile } from '../sql/transfer.js'
import { vacuumDatabase } from '../sql/vacuum.js'
import type { VacuumFlags } from '../sql/vacuum.js'

interface SqlFlags extends ServeFlags, VacuumFlags {
  readonly replicas?: number
  readonly clientWrites?: true
  readonly observerReads?: true
  readonly write?: true
  readonly csv?: true
  readonly escapeFormulas?: true
  readonly machine?: string
  readonly baseline?: string
}

type Action = (flags: SqlFlags, context: CommandContext, argument: string) => Promise<void>

const stepTimeoutMs = 60_000
const servedTimeoutMs = 10_000
const answerMarginMs = 500

/** Replaces messages of the node that are written for programs. */
const adviceByMessage = [
  ['readonly database', 'the statement would change the database; add --write to allow that'],
  [
    'too large for the audit log',
    'the SQL is too long for the audit log; split it into parts of under 4,000 characters, or put it into a migration',
  ],
  [
    'cannot use PRAGMA:',
    "PRAGMA is not supported; to see the schema, select from sqlite_schema or pragma_table_info('TABLE')",
  ],
] as const

/** `clustor sql`: queries a partition's SQLite database, and moves data in and out. */
export function addSql(program: Command, context: CommandContext): void {
  const sql = program
    .command('sql')
    .description('create, query, serve, import or export a SQLite database')
  const add = (command: Command, action: Action, timeoutMs = stepTimeoutMs): void => {
    addClientFlags(command, context, timeoutMs).action(() => {
      const [partition = '', argument = ''] = command.args
      return action({ ...command.opts<SqlFlags>(), partition }, context, argument)
    })
    command.options.find(({ long }) => long === '--partition')?.hideHelp()
  }
  const subcommand = (name: string, description: string): Command =>
    sql
      .command(name, { isDefault: name === 'run' })
      .description(description)
      .argument('<partition>', 'the name of the partition')
  add(
    subcommand('run', 'run SQL on the leader; the word run can be left out')
      .argument('<sql>', 'one or more statements')
      .option('--write', 'allow changes, as one transaction')
      .addOption(new Option('--csv', 'print CSV').conflicts('json'))
      .addOption(
        new Option(
          '--escape-formulas',
          "print CSV, with a ' before text that a spreadsheet would run",
        ).conflicts('json'),
      ),
    run,
  )
  add(
    subcommand('create', 'create an empty database on nodes of clustor start, or change its grants')
      .option('--replicas <count>', 'how many nodes hold it; by default 3, or all', readPositive)
      .option('--client-writes', 'let the role client read and write it with SQL')
      .option('--observer-reads', 'let the role observer read it with SQL'),
    create,
  )
  add(
    subcommand('serve', "serve it to libSQL's clients over HTTP, until Ctrl-C")
      .option('--listen <host:port>', `loopback unless TLS is given; by default ${defaultListen}`)
      .option(
        '--token-file <file>',
        'the token that clients need; also CLUSTOR_SQL_TOKEN; by default a new one',
      )
      .option('--tls-cert <file>', 'the certificate of the server, in PEM')
      .option('--tls-key <file>', 'its private key, in PEM'),
    serve,
    servedTimeoutMs,
  )
  add(
    subcommand('import', 'fill a new partition from a SQLite file')
      .argument('<file>', 'the database to read')
      .option(
        '--machine <name>',
        "the definition's name in machines; by default the partition's, or else sql",
      )
      .option('--baseline <migration>', 'the last migration that the file includes, or none'),
    evenIfStopped(importInto),
  )
  const exportCommand = subcommand('export', 'write a consistent, plain SQLite file')
  add(exportCommand.argument('<file>', 'the file to create'), evenIfStopped(exportFrom))
  addSalvage(
    subcommand('salvage', "export what is readable of a stopped node's damaged database"),
    context,
  )
  const vacuumCommand = subcommand('vacuum', 'give free pages back to the file system')
  add(addVacuumFlags(vacuumCommand), vacuum, workTimeoutMs)
}

function addSalvage(command: Command, context: CommandContext): void {
  command
    .argument('<file>', 'the file to create')
    .option('--data-dir <directory>', "the node's data directory; by default the configured one")
    .option('--raw', "write the pages instead of the rows, for .recover in SQLite's shell")
  addLogFlags(command, '').action(async (partition: string, file: string, flags: SalvageFlags) => {
    const { salvage } = await import('../sql/salvage.js')
    await salvage({ partition, file }, flags, context)
  })
}

const evenIfStopped =
  (action: Action): Action =>
  (flags, context, argument) =>
    withApplicationNode(flags, context, (connected) => action(connected, context, argument))

async function withAccess<Value>(
  flags: SqlFlags,
  context: CommandContext,
  use: (send: SqlAccess) => Promise<Value>,
): Promise<Value> {
  await using client = await connect(flags, context)
  // An interrupted import or export still cleans up.
  const options = (step: string): object =>
    ['abort-import', 'end-export'].includes(step)
      ? { timeoutMs: 5_000 }
      : { signal: context.signal }
  return await use(
    sqlAccess((operation) =>
      operateAtLeader(client, flags.partition, operation, options(operation.step)),
    ),
  )
}

const run: Action = async (flags, context, sql) => {
  // The node's error says more than the client's, so it must arrive first.
  const timeoutMs = Math.ceil(Math.max(flags.timeout - answerMarginMs, flags.timeout * 0.9))
  const result = await withAccess(flags, context, (send) =>
    send<ScriptResult>(
      flags.write
        ? { step: 'write', sql, id: randomUUID(), timeoutMs }
        : { step: 'read', sql, timeoutMs },
    ),
  ).catch((cause: unknown) => {
    if (!(cause instanceof ClustorError)) throw cause
    const advice = adviceByMessage.find(([text]) => cause.message.includes(text))?.[1]
    throw advice === undefined ? cause : new ClustorError(cause.code, advice, { cause })
  })
  const { columns, changes } = result
  if (columns.length > 0) await printRows(result, formatOf(flags), context.output)
  else if (flags.json) context.output.json({ changes })
  else context.output.line(`rows changed: ${changes}`)
}

function formatOf({ json, csv, escapeFormulas }: SqlFlags): Parameters<typeof printRows>[1] {
  if (json) return 'json'
  if (escapeFormulas) return 'escaped-csv'
  return csv ? 'csv' : 'table'
}

const create: Action = async (flags, context) => {
  const { partition, replicas, clientWrites = false, observerReads = false } = flags
  await using client = await connectToAny(flags, context)
  const rows = await unlessInterrupted(client.cluster.partitions(), client, context)
  const existing = rows.find((row) => row.partition === partition)
  const isNew = existing?.machine !== hostedMachine
  const request = { partition, ...(replicas && { replicas }) }
  // For an existing database, this only checks the number of replicas.
  if (isNew || replicas !== undefined)
    await createDatabase(client, request, [hostedMachine], context)
  await withAccess(flags, context, (send) => send({ step: 'grant', clientWrites, observerReads }))
  const [writer, reader] = [clientWrites ? 'client' : 'admin', observerReads && 'observer']
  if (flags.json) context.output.json({ partition, created: isNew, clientWrites, observerReads })
  else
    context.output.line(
      `the database ${partition} ${isNew ? 'was created' : 'exists'}; writes need the role ${writer}, and reads ${reader || writer}`,
    )
}

const importInto: Action = async (flags, context, file) => {
  const { partition, machine, baseline } = flags
  const { output, signal } = context
  using source = ImportSource.open(file)
  await using client = await connectToAny(flags, context)
  const rows = await unlessInterrupted(client.cluster.partitions(), client, context)
  const exists = rows.some((row) => row.partition === partition)
  const machines = machine === undefined ? [partition, hostedMachine] : [machine]
  if (!exists) {
    const request = { partition, ...placementOfImport(partition, context) }
    await createDatabase(client, request, machines, context)
  }
  const onWarning = (warning: string): void => output.note(`clustor: warning: ${warning}`)
  const options = { baseline, signal, onWarning, onProgress: progressNotes(output, flags) }
  const plan = await withAccess(flags, context, (send) => importFile(send, source, options))
  if (flags.json) output.json({ partition, rows: source.rowCount, ...plan })
  else {
    output.line(`rows imported into ${partition}: ${source.rowCount}`)
    output.line(`migrations that count as applied: ${plan.applied.join(', ') || 'none'}`)
    if (plan.skipped !== undefined)
      output.line(
        `files that its own tool ignores, and that do not run: ${plan.skipped.join(', ')}`,
      )
    output.line(
      plan.refusal === undefined
        ? `migrations that run next: ${plan.pending.join(', ') || 'none'}`
        : `the database answers no calls yet, because ${plan.refusal}`,
    )
  }
}

const exportFrom: Action = async (flags, context, file) => {
  const { output, signal } = context
  const options = { signal, onProgress: progressNotes(output, flags) }
  const migrations = await withAccess(flags, context, (send) => exportFile(send, file, options))
  if (flags.json) output.json({ partition: flags.partition, file, migrations })
  else
    output.line(
      `exported ${flags.partition} to ${file}; its last migration: ${migrations.at(-1) ?? 'none'}`,
    )
}

const addVacuumFlags = (command: Command): Command =>
  command
    .option('--incremental', 'free pages in small steps, while writes go on')
    .addOption(
      new Option(
        '--enable-incremental',
        'rewrite the file so that --incremental works from then on',
      ).conflicts('incremental'),
    )
    .option('--dry-run', 'only show the free space, and for how long writes would pause')

const vacuum: Action = (flags, context) =>
  withAccess(flags, context, (send) => vacuumDatabase(send, flags, context.output))
