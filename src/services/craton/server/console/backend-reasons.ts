import type { Reason } from 'clustor/admin'
import type { Services } from '../services.js'

/** From so many evictions in ten minutes on, tenants are taking turns. */
const evictionsMany = 10

/** What `why` says about the tables, and the place where they are kept. */
export function backendReasons({ databases }: Services): Reason[] {
  const { backend, evictions } = databases
  const unusable = {
    code: 'postgres-unavailable',
    subject: 'projections.postgres_url',
    sentence: `SQL is not answered: ${backend.fault ?? ''}.`,
    help: 'Start the server, or correct `projections.postgres_url`. Tables that it has lost are rebuilt from the log.',
    canWait: true,
  }
  const evicted = {
    code: 'tenants-evicted',
    subject: 'projections.cache_size',
    sentence: `Queries are slow, because tables were closed ${evictions} times in ten minutes to make room for another tenant's; ${backend.openMax} fit.`,
    help: 'Keep the tables on a PostgreSQL server with `projections.postgres_url`, or raise `projections.cache_size` by 40 MB for each tenant.',
    canWait: true,
  }
  const limited = backend.connectionLimits.map((limit) => ({
    code: 'postgres-connections',
    subject: 'max_connections',
    sentence: `Queries wait or fail: ${limit}.`,
    help: 'End idle `REPEATABLE READ` transactions and close cursors, or raise `max_connections` on the PostgreSQL server.',
    canWait: true,
  }))
  const failed = databases.failedMigrations().flatMap(({ tenant, names }) =>
    names.map((name) => ({
      code: 'migration-failed',
      subject: `${tenant}/${name}`,
      sentence: `Migration ${name} of tenant ${tenant} failed on this node, so its tables lack those changes.`,
      help: `\`craton-admin schema show --tenant ${tenant}\` shows the error. Apply a corrected migration of the same name.`,
      canWait: false,
    })),
  )
  return [
    ...failed,
    ...limited,
    ...(backend.fault === null ? [] : [unusable]),
    ...(evictions < evictionsMany ? [] : [evicted]),
  ]
}
