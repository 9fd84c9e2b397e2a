import { Command, Help } from 'commander'
import { addAudit } from './commands/audit.js'
import { addBackup } from './commands/backup.js'
import { addCompletion } from './commands/completion.js'
import { addDelete } from './commands/delete.js'
import { addDiagnostics } from './commands/diagnostics.js'
import { addDev } from './commands/dev.js'
import { addGet } from './commands/get.js'
import { addHandover } from './commands/handover.js'
import { addInit } from './commands/init.js'
import { addKeys } from './commands/keys.js'
import { addLease, addTtl } from './commands/lease.js'
import { addLoad } from './commands/load.js'
import { addElect, addLeader, addLock } from './commands/lock.js'
import { addLog } from './commands/log.js'
import { addMembers, addTransfer } from './commands/members.js'
import { addNodes } from './commands/nodes.js'
import { addPartitions } from './commands/partitions.js'
import { addOverride } from './commands/override.js'
import { addPut } from './commands/put.js'
import { addRebalance } from './commands/rebalance.js'
import { addRebuild } from './commands/rebuild.js'
import { addRecover } from './commands/recover.js'
import { addRoles } from './commands/roles.js'
import { addConsole } from './commands/console.js'
import { addScan } from './commands/scan.js'
import { addRepair } from './commands/repair.js'
import { addSelfTest } from './commands/selftest.js'
import { addSnapshot } from './commands/snapshot.js'
import { addSecurity } from './commands/security.js'
import { addShell } from './commands/shell.js'
import type { RunWords } from './commands/shell.js'
import { addStart } from './commands/start.js'
import { addStatus } from './commands/status.js'
import { addTail } from './commands/tail.js'
import { addTransaction } from './commands/txn.js'
import { addUpgrade } from './commands/upgrade.js'
import { addWait } from './commands/wait.js'
import { addWatch } from './commands/watch.js'
import { addWhy } from './commands/why.js'
import type { CommandContext } from './context.js'
import { addExamples } from './examples.js'
import { packageVersion } from './package-root.js'
import { addSql } from './commands/sql.js'

/** Adds commands that live outside this room. */
export type Plugin = (program: Command, context: CommandContext) => void

/** Builds the command tree; nothing runs before `parseAsync`.
 *  @param run what the shell runs its lines with. */
export function createProgram(
  context: CommandContext,
  run: RunWords,
  plugins: readonly Plugin[],
): Command {
  const program = new Command('clustor')
    .description('A durable log, replicated by Raft.')
    .version(packageVersion(), '-V, --version', 'print the version')
    .showHelpAfterError('(clustor --help lists commands, clustor COMMAND --help their flags)')
    .configureHelp({ subcommandTerm: withArguments })
    .exitOverride()
    .configureOutput({
      writeOut: (text) => {
        context.output.line(text.trimEnd())
      },
      writeErr: (text) => {
        context.output.note(text.trimEnd())
      },
    })
  for (const [heading, commands] of Object.entries(groups)) {
    program.commandsGroup(heading)
    for (const add of commands) add(program, context)
  }
  for (const add of plugins) add(program, context)
  addShell(program, context, run)
  program.helpCommand('help [command]', 'show the help of a command')
  addExamples(program)
  return program
}

/** Every command has options, so a list of commands leaves that word out. */
const withArguments = (command: Command): string =>
  new Help().subcommandTerm(command).replace(' [options]', '')

/** Every command, under its heading in `clustor --help`. */
const groups = {
  'Run nodes:': [addDev, addInit, addStart],
  'Read and write:': [
    addPut,
    addGet,
    addDelete,
    addScan,
    addTransaction,
    addWatch,
    addLoad,
    addTail,
    addSql,
  ],
  'Leases and locks:': [addLease, addTtl, addLock, addElect, addLeader],
  'Monitor:': [addStatus, addWhy, addWait, addConsole, addMembers, addDiagnostics],
  'Change the cluster:': [
    addNodes,
    addPartitions,
    addTransfer,
    addHandover,
    addRebalance,
    addOverride,
    addUpgrade,
  ],
  'Storage and recovery:': [addSnapshot, addBackup, addRepair, addRebuild, addLog, addRecover],
  'Security:': [addSecurity, addRoles, addKeys, addAudit],
  'Tools:': [addSelfTest, addCompletion],
}
