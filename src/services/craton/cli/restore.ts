import path from 'node:path'
import { Command } from 'commander'
import { laterCursorsWarning } from '../backup/manifest.js'
import type { Restored } from '../backup/restore.js'
import { restore } from '../backup/restore.js'
import { countRemovals } from '../core/removals.js'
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

async function run({ source, dataDir, keys: keysFile }: Options): Promise<void> {
  const dataDirectory = path.resolve(dataDir)
  const { manifest, aside, later } = await restore({ source, dataDirectory, keysFile })
  const { position, root, cluster_name: cluster } = manifest
  if (aside !== null)
    console.log(`${aside}: the log that was there; delete it when the node is well`)
  console.log(`${dataDir}: positions 0 to ${position} of cluster ${cluster}, root ${root}`)
  console.log(describeRemovals(later))
  for (const problem of later.problems) console.log(`Warning: ${problem}`)
  if (manifest.cursors === undefined) {
    console.log(
      `${laterCursorsWarning} If an earlier release made it with --position, its last append may be incomplete.`,
    )
  }
  console.log(`
Next: copy the master key when it is a file, restore the same backup on the other nodes, and start craton-server.
A node whose cluster still runs joins it, and fetches what is missing.`)
}

function describeRemovals({ removals, places }: Restored['later']): string {
  const searched = places.length === 0 ? 'the backup' : places.join(', ')
  if (countRemovals(removals) === 0)
    return `No later erasure or revocation was found in ${searched}. If there were any, repeat them before clients connect.`
  const counts = `erasures: ${removals.erased.length}, revocations: ${Object.keys(removals.revoked).length}`
  return `Later ${counts}, found in ${searched}. The node repeats them before it serves.`
}
