import { runProgram } from 'clustor/service'
import { Command } from 'commander'
import { messageOf } from '../errors.js'
import { version } from '../index.js'
import { backtestCommand } from './backtest.js'
import { devCommand, devNodeCommand } from './dev.js'
import { eventCommands } from './events.js'
import { definitionCommands } from './definitions.js'
import { finishHelp } from './help.js'
import { operatorCommands } from './operator.js'
import { settingsCommand } from './settings.js'
import { startCommand } from './start.js'

// CEL's library computes days and reads timestamps through the local time zone, and replicas in different zones must agree.
process.env['TZ'] = 'UTC'

const program = new Command('ceptra')
  .description('A replicated rule engine for event streams that explains every alert.')
  .version(version)
  .showHelpAfterError('(ceptra --help lists the commands)')
  .configureHelp({ showGlobalOptions: true })

for (const command of [
  devCommand(),
  startCommand(),
  ...definitionCommands(),
  ...eventCommands(),
  ...operatorCommands(),
  backtestCommand(),
  settingsCommand(),
]) {
  program.addCommand(command)
}

finishHelp(program)
program.addCommand(devNodeCommand(), { hidden: true })

// `ceptra --role=standalone` is what the deployments of old say.
const flags = process.argv.slice(2)
await runProgram(program, {
  words: flags[0]?.startsWith('--role') === true ? ['start', ...flags] : flags,
  describe: (error) => `ceptra: ${messageOf(error)}`,
})
