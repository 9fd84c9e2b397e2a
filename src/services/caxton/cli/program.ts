import { completionScript, shells } from 'clustor/completion'
import type { Shell } from 'clustor/completion'
import { addExamples } from 'clustor/service'
import { Argument, Command } from 'commander'
import { version } from '../version.js'
import { agentCommands } from './agent.js'
import { backupCommands } from './backup.js'
import { benchCommands } from './bench.js'
import { clusterChanges } from './cluster-change.js'
import { clusterViews } from './cluster.js'
import { devCommand } from './dev.js'
import { diagnoseCommands } from './diagnose.js'
import { invocationCommands } from './invocation.js'
import { messageCommands } from './message.js'
import { operateCommands } from './operate.js'
import { securityCommands } from './security.js'
import { serverCommands } from './server.js'
import { traceCommands } from './trace.js'
import { examplesOf } from './examples.js'

/** The whole command, for the shell and for the tests that compare it with its documents. */
export function createProgram(): Command {
  const program = new Command('caxton')
    .description(
      'Runs agents on a replicated cluster, where each message changes state exactly once.',
    )
    .version(version, '-V, --version')
    // `cluster upgrade start --version` is not the version of this program.
    .enablePositionalOptions()
    .showHelpAfterError('(see --help)')
    .showSuggestionAfterError()
  for (const add of [devCommand, serverCommands, messageCommands, agentCommands]) add(program)
  invocationCommands(program)
  const cluster = program.command('cluster').description('inspect and manage the nodes')
  clusterViews(cluster)
  clusterChanges(cluster)
  for (const add of [operateCommands, traceCommands, backupCommands]) add(program)
  for (const add of [securityCommands, diagnoseCommands]) add(program)
  addCommonOptions(program)
  benchCommands(program)
  program
    .command('completion')
    .description('print a shell completion script')
    .addArgument(new Argument('<shell>').choices(shells))
    .action((shell: Shell) => console.log(completionScript(program, shell)))
  addExamples(program, examplesOf)
  return program
}

/** What every command that calls the API understands. */
function addCommonOptions(command: Command): void {
  for (const child of command.commands) addCommonOptions(child)
  if (command.commands.length > 0 && command.name() !== 'upgrade') return
  if (command.parent?.name() === 'server' || command.name() === 'dev') return
  command
    .option('--server <urls>', 'API addresses to try, separated by commas (CAXTON_SERVER)')
    .option('--tls-ca <file>', 'CA certificate of the cluster, for https:// (CAXTON_TLS_CA)')
    .option('--tls-cert <file>', 'client certificate, for remote nodes (CAXTON_TLS_CERT)')
    .option('--tls-key <file>', 'private key of the client certificate (CAXTON_TLS_KEY)')
    .option('--json', 'print the API response as JSON')
}
