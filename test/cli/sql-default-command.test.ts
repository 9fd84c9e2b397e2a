import test from 'ava'

import { CommandContext } from '../../src/cli/context.js'
import { createProgram } from '../../src/cli/program.js'
import { run } from '../../src/cli/run.js'
import { withSqlRun } from '../../src/cli/sql/default-command.js'
import { readPartitionName } from '../../src/config/settings.js'

const program = createProgram(CommandContext.of(process), run, [])

for (const [isQuery, ...words] of [
  [true, 'salvage', 'SELECT 42'],
  [true, 'salvage', '--json', '--endpoints', '127.0.0.1:1', 'SELECT(42)'],
  [true, 'vacuum', 'VACUUM;', '--write'],
  [true, 'run', 'SELECT 42'],
  [false, 'salvage', 'shop', 'my copy.db'],
  [false, 'salvage', 'shop', '--data-dir', 'my data'],
  [false, 'salvage', '--data-dir=my data'],
  [false, 'run', 'shop', 'SELECT 42'],
] as const) {
  test(`clustor sql ${words.join(' ')} ${isQuery ? 'queries that database' : 'is that command'}`, (t) => {
    t.deepEqual(withSqlRun(program, ['sql', ...words]), [
      'sql',
      ...(isQuery ? ['run'] : []),
      ...words,
    ])
  })
}

test('no further command of clustor sql takes a possible name of a database', (t) => {
  const { commands } = program.commands.find((each) => each.name() === 'sql')!
  const canNameDatabase = (name: string): boolean => {
    try {
      return readPartitionName(name, 'this test') === name
    } catch {
      return false
    }
  }

  t.deepEqual(
    commands.flatMap((each) => [each.name(), ...each.aliases()]).filter(canNameDatabase),
    ['run', 'create', 'serve', 'import', 'export', 'salvage', 'vacuum'],
  )
})
