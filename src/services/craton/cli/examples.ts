import type { Command } from 'commander'

/** What `--help` shows. Each line appears under the command that it begins with. A test types them in this order. */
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
  'craton-admin tenant create --id 7 --name shop',
  'craton-admin tenant list',
  'craton-admin status',
  'craton-admin status --server 127.0.0.1:7000 --json',
  'craton-admin node status',
  'craton-admin cluster status',
  'craton-admin cluster wait-healthy --timeout 60',
  'craton-admin cluster ping --peers 127.0.0.1:7001',
  'craton-admin metrics | grep consensus_duration',
  'craton-admin diagnostics export --output craton-diag.tar.gz',
  'craton-admin keys create master.key',
  'craton-admin keys api --file api-keys --name till --access write --tenants 7',
  'craton-backup snapshot --data-dir data/c --output monday.tar.gz',
  'craton-backup stream --source data/c/log --destination backups --once',
  'craton-admin erase cart-7 --yes',
  'craton-backup forget --data-dir data/c *.keys',
  'craton-restore --source monday.tar.gz --data-dir data/monday',
  'craton-restore --source backups --data-dir data/newest',
]

/** A program with many commands shows those that a newcomer needs, which come first. */
const shownMax = 9

/** Ends the help of a command, and of all below it, with examples. */
export function addExamples(command: Command, path = command.name()): Command {
  const own = examples.filter((line) => `${line} `.startsWith(`${path} `)).slice(0, shownMax)
  for (const each of command.commands) addExamples(each, `${path} ${each.name()}`)
  return command
    .configureHelp({ showGlobalOptions: true })
    .addHelpText('after', ['\nExamples:', ...own].join('\n  '))
}
