import path from 'node:path'
import type { Command } from 'commander'
import type { Projection } from '../../sql/messages.js'
import { common, connect, patient, print, table } from '../run.js'
import { addTenantEraseCommand } from './erase.js'
import { readMigration } from './migration-file.js'

/** Commands about tenants, their migrations and their projections. */
export function addTableCommands(program: Command): void {
  program
    .command('migrate')
    .description('apply a migration: plain PostgreSQL, checked before it is written')
    .requiredOption('--migration-file <FILE>', 'SQL file; its name identifies the migration')
    .option('--encoding <NAME>', 'such as windows-1252 (default: UTF-8, or by the byte order mark)')
    .action(migrate)
  const schema = program.command('schema').description('inspect the tables of a tenant')
  schema.command('show').description('print migrations and tables').action(showSchema)
  const projection = program
    .command('projection')
    .description('manage the tables that are derived from events')
  projection
    .command('status')
    .description('show the position and lag of each projection')
    .action(projectionStatus)
  projection
    .command('rebuild')
    .description('rebuild a projection from all events')
    .requiredOption('--projection <NAME>', 'the table to rebuild')
    .action(rebuild)
  projection
    .command('park')
    .description('let a stopped projection go on without the event that stopped it')
    .requiredOption('--projection <NAME>', 'the stopped table')
    .requiredOption('--position <POSITION>', 'the position of that event')
    .action(park)
  addTenantCommands(program)
}

function addTenantCommands(program: Command): void {
  const tenant = program.command('tenant').description('manage tenants')
  tenant
    .command('create')
    .description('create a tenant')
    .requiredOption('--id <NUMBER>', 'tenant number')
    .requiredOption('--name <NAME>', 'tenant name, which is also its SQL database name')
    .action(async ({ id, name }: { id: string; name: string }, command: Command) => {
      const options = common(command)
      const made = await connect(options).call('POST', '/v1/tenants', { id: Number(id), name })
      print(options, made, () => `tenant ${id}, ${name}`)
    })
  tenant
    .command('list')
    .description('list all tenants')
    .action(async (_options, command: Command) => {
      const options = common(command)
      const { tenants } = await connect(options).call<{ tenants: { id: number; name: string }[] }>(
        'GET',
        '/v1/tenants',
      )
      print(options, tenants, () =>
        table([['ID', 'NAME'], ...tenants.map(({ id, name }) => [id, name])]),
      )
    })
  addTenantEraseCommand(tenant)
}

async function migrate(
  { migrationFile, encoding }: { readonly migrationFile: string; readonly encoding?: string },
  command: Command,
): Promise<void> {
  const options = common(command)
  const name = path.basename(migrationFile)
  const client = connect(options, patient)
  const isApplied = async (): Promise<boolean> =>
    (await client.schema()).migrations.some((other) => other.name === name && other.error === null)
  const sql = await readMigration(migrationFile, { encoding, isApplied, warn })
  const answer = await client.migrate(name, sql)
  print(options, answer, () =>
    answer.applied
      ? `${name} applied at position ${answer.position ?? ''}`
      : `${name} was applied before`,
  )
  for (const warning of answer.warnings ?? []) warn(warning)
  for (const stopped of answer.failed ?? []) {
    explainStop(stopped)
    process.exitCode = 1
  }
}

function warn(message: string): void {
  console.error(`warning: ${message}`)
}

async function showSchema(_options: unknown, command: Command): Promise<void> {
  const options = common(command)
  const schema = await connect(options).schema()
  print(options, schema, () => {
    const migrations = schema.migrations.map(({ name, checksum, position, appliedAt, error }) => [
      name,
      checksum.slice(0, 12),
      position,
      appliedAt,
      error,
    ])
    const tables = schema.tables.map(({ name, columns }) => {
      const rows = columns.map((column) => [
        `  ${column.name}`,
        column.type,
        column.key ? 'primary key' : column.nullable ? '' : 'not null',
      ])
      return `\n${name}\n${table(rows)}`
    })
    const names = ['MIGRATION', 'CHECKSUM', 'POSITION', 'APPLIED AT', '']
    return [table([names, ...migrations]), ...tables].join('\n')
  })
}

async function projectionStatus(_options: unknown, command: Command): Promise<void> {
  const options = common(command)
  const status = await connect(options).projections()
  const rows = status.projections.map(
    ({ name, state, position, rows: count, bytes, parked, error }) => [
      name,
      state,
      position,
      status.tip,
      Number(status.tip) - Number(position),
      count,
      bytes,
      parked,
      error,
    ],
  )
  const names = [
    'PROJECTION',
    'STATE',
    'APPLIED',
    'LOG TIP',
    'LAG',
    'ROWS',
    'BYTES',
    'PARKED',
    'ERROR',
  ]
  print(options, status, () => table([names, ...rows]))
  if (options.json !== true) status.projections.forEach(explainStop)
}

async function rebuild(
  { projection }: { readonly projection: string },
  command: Command,
): Promise<void> {
  const options = common(command)
  const answer = await connect(options).rebuild(projection)
  print(options, answer, () => `${projection} made again: ${answer.rows} rows`)
}

async function park(
  { projection, position }: { readonly projection: string; readonly position: string },
  command: Command,
): Promise<void> {
  const options = common(command)
  const answer = await connect(options).park(projection, position)
  print(options, answer, () => `${projection} went on without the event at position ${position}`)
  explainStop(answer)
  if (answer.state === 'failed') process.exitCode = 1
}

function explainStop({ name, state, position, error }: Projection): void {
  if (state !== 'failed') return
  const next = Number(position) + 1
  console.error(
    `${name} is stopped after position ${position}: ${error ?? ''}; replace its rule, or park the event with projection park --position ${next}`,
  )
}
