import { completionScript, shells } from 'clustor/completion'
import type { Shell } from 'clustor/completion'
import { addExamples } from 'clustor/service'
import { Argument, Option } from 'commander'
import type { Command } from 'commander'

/** What `--help` shows. Each line appears under the command that it calls. A test types them in this order. */
export const examples: readonly string[] = [
  'craton-server --data-dir data/c',
  'craton-server --config config.toml --validate',
  `craton-admin append cart-7 Added '{"sku":"A1"}'`,
  'craton-admin append cart-7 Paid --expect 1',
  'craton-admin read cart-7',
  'craton-admin read --after 0 --limit 10',
  'craton-admin load data/earthquakes.ndjson --type Quake --stream net',
  `craton-admin sql 'SELECT count(*) FROM events AS OF POSITION 853'`,
  `craton-admin sql 'SELECT type FROM events WHERE stream = $1' cart-7`,
  'craton-admin receipt 853 > receipt.txt',
  'craton-admin verify --receipt receipt.txt',
  'craton-admin verify --data-dir data/c',
  'craton-admin log verify --data-dir data/c',
  'craton-admin log repair',
  'craton-admin log key',
  'craton-admin migrate --migration-file 001_quakes.sql',
  'craton-admin schema show',
  'craton-admin projection status',
  'craton-admin projection rebuild --projection quakes',
  `craton-admin append ak Quake '{"id":"ak1","mag":"high"}'`,
  'craton-admin projection park --projection quakes --position 1710',
  'craton-admin tenant create --id 7 --name shop',
  'craton-admin tenant list',
  'craton-admin status',
  'craton-admin status --server 127.0.0.1:7000 --json',
  'craton-admin node status',
  'craton-admin cluster status',
  'craton-admin cluster wait-healthy --timeout 60',
  'craton-admin cluster finalize',
  'craton-admin cluster ping --peers 127.0.0.1:7001',
  'craton-admin metrics | grep consensus_duration',
  'craton-admin diagnostics export --output craton-diag.tar.gz',
  'craton-admin keys create master.key',
  'craton-admin keys api --file api-keys --name till --access write --tenants 7',
  'craton-admin keys rewrap',
  'craton-backup snapshot --data-dir data/c --output monday.tar.gz',
  'craton-backup stream --source data/c/log --destination backups --once',
  'craton-admin erase cart-7 --dry-run',
  'craton-admin erase cart-7 --yes',
  'craton-admin tenant erase --id 7 --yes',
  'craton-backup forget --data-dir data/c *.keys',
  'craton-restore --source monday.tar.gz --data-dir data/monday',
  'craton-restore --source backups --data-dir data/newest',
  'eval "$(craton-admin completion bash)"',
  'eval "$(craton-backup completion bash)"',
  'eval "$(craton-server --completion bash)"',
  'eval "$(craton-restore --completion bash)"',
]

/** A program with many commands shows those that a newcomer needs, which come first. */
const shownMax = 9

/** Adds shell completion to a program that has all its commands, and examples to every help. */
export function finishHelp(program: Command): Command {
  const print = (shell: Shell): void => console.log(completionScript(program, shell))
  if (program.commands.length > 0) {
    program
      .command('completion')
      .description('print a shell completion script')
      .addArgument(new Argument('<SHELL>', 'the shell').choices(shells))
      .action(print)
  } else {
    // As the only command it would be what Tab completes to. Like --version, the flag exits before required flags are checked.
    program.addOption(
      new Option('--completion <SHELL>', 'Print a shell completion script').choices(shells),
    )
    program.on('option:completion', (shell: Shell) => {
      print(shell)
      process.exit()
    })
  }
  addExamples(program, (path) =>
    examples.filter((line) => `${line} `.includes(`${path} `)).slice(0, shownMax),
  )
  showGlobalOptions(program)
  return program
}

function showGlobalOptions(command: Command): void {
  command.configureHelp({ showGlobalOptions: true }).commands.forEach(showGlobalOptions)
}
