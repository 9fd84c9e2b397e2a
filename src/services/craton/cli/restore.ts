import { mkdirSync, rmSync } from 'node:fs'
import path from 'node:path'
import { Command } from 'commander'
import { laterCursorsWarning } from '../backup/manifest.js'
import { openBackup } from '../backup/open.js'
import { refuseInUse, restore } from '../backup/restore.js'
import { version } from '../core/version.js'
import { runCommand } from './run.js'

await runCommand(
  new Command('craton-restore')
    .description('Verifies a backup and restores it into a data directory.')
    .version(version, '-V, --version', 'Print version')
    .helpOption('-h, --help', 'Print help')
    .requiredOption(
      '--source <BACKUP>',
      'an archive of craton-backup snapshot, or a destination of craton-backup stream',
    )
    .requiredOption(
      '--data-dir <PATH>',
      'a new or empty directory, or that of a stopped node, whose log is moved aside',
    )
    .option('--keys <FILE>', 'the wrapped keys; by default those beside the source')
    .action(run),
)

interface Options {
  readonly source: string
  readonly dataDir: string
  readonly keys?: string
}

async function run({ source, dataDir, keys }: Options): Promise<void> {
  const target = path.resolve(dataDir)
  await refuseInUse(target)
  const folder = path.join(target, '.restoring')
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  try {
    const backup = await openBackup(source, folder, keys)
    const { position, root, cluster_name: cluster, cursors, aside } = await restore(backup, target)
    if (aside !== null)
      console.log(`${aside}: the log that was there; delete it when the node is well`)
    if (cursors === undefined)
      console.log(
        `${laterCursorsWarning} If an earlier release made it with --position, its last append may be incomplete.`,
      )
    console.log(`${dataDir}: positions 0 to ${position} of cluster ${cluster}, root ${root}

Next: copy the master key when it is a file, restore the same backup on the other nodes, and start craton-server.
A node whose cluster still runs joins it, and fetches what is missing.`)
  } finally {
    rmSync(folder, { recursive: true, force: true })
  }
}
