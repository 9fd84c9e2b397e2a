import { findPostgres } from '../../bench/sql/postgres.js'
import { clustor } from '../cluster/command.js'
import { testNeeding } from '../support/needs.js'

function hasPostgres(): boolean {
  try {
    return findPostgres() !== ''
  } catch {
    return false
  }
}

testNeeding(
  'PostgreSQL',
  hasPostgres(),
  'bench sql compares a database with PostgreSQL, and restarts it',
  async (t) => {
    const size = [
      '--scale=1',
      '--rounds=1',
      '--warm-up=2',
      '--seconds=2',
      '--clients=2',
      '--load=tpcb',
    ]

    const { stdout, stderr } = await clustor([
      'bench',
      'sql',
      '--against=postgres',
      '--definition=database',
      '--restart',
      ...size,
    ])

    t.regex(stdout, /^database, tpcb: \d+\.\d\d × the best rate of postgres$/m, stderr)
    t.regex(stdout, /^database: first write \d+\.\d s after a kill of all nodes$/m)
  },
)
