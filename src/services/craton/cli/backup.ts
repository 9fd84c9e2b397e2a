import { Command } from 'commander'
import { createArchive, keysFileOf } from '../backup/archive.js'
import { forgetErased } from '../backup/forget.js'
import { readRemovals } from '../backup/key-files.js'
import { laterCursorsWarning } from '../backup/manifest.js'
import { readSource } from '../backup/source.js'
import { stream } from '../backup/stream.js'
import { CratonError } from '../core/errors.js'
import { version } from '../core/version.js'
import { runCommand } from './run.js'

const program = new Command('craton-backup')
  .description('Backs up the log of a running node.')
  .version(version, '-V, --version', 'Print version')
  .helpOption('-h, --help', 'Print help')

program
  .command('snapshot')
  .description('write an archive of everything up to a position, and the wrapped keys beside it')
  .requiredOption('--data-dir <PATH>', 'data directory of a node')
  .requiredOption('--output <FILE>', 'such as craton-12345.tar.gz')
  .option(
    '--position <POSITION>',
    'last position to include, without splitting an append; default: the newest',
  )
  .action(snapshot)
program
  .command('stream')
  .description('ship segments of the log as they are completed, until Ctrl-C')
  .requiredOption('--source <PATH>', 'the log directory of a node')
  .requiredOption('--destination <URL>', 's3://BUCKET/PREFIX, file:///PATH or a path')
  .option('--max-lag <DURATION>', 'how far the backup may fall behind, such as 10min', '1h')
  .option('--once', 'ship everything up to now and exit; fail if that is not possible')
  .action(stream)
program
  .command('forget')
  .description(
    'remove the keys of erased streams from earlier backups, and record revocations there',
  )
  .argument('<BACKUP...>', 'archives, their key files, or destinations of craton-backup stream')
  .requiredOption('--data-dir <PATH>', 'data directory of a node')
  .action(forget)
await runCommand(program)

interface SnapshotOptions {
  readonly dataDir: string
  readonly output: string
  readonly position?: string
}

async function snapshot({ dataDir, output, position }: SnapshotOptions): Promise<void> {
  if (position !== undefined && !/^\d{1,15}$/.test(position)) {
    throw new CratonError('invalid_request', `--position is ${position}; it must be a number`)
  }
  const wanted = position === undefined ? undefined : Number(position)
  const manifest = await createArchive(dataDir, output, wanted)
  console.log(`${output}: positions 0 to ${manifest.position}, root ${manifest.root}
${keysFileOf(output)}: the wrapped keys; keep them apart from the master key`)
  if (wanted !== undefined && manifest.position < wanted)
    console.log(`The backup ends before position ${wanted}, so that it splits no append.`)
  if (manifest.cursors === undefined) console.log(laterCursorsWarning)
}

/** One backup that fails must not leave the keys in the others. */
async function forget(backups: string[], { dataDir }: { readonly dataDir: string }): Promise<void> {
  const removals = await readRemovals(await readSource(dataDir))
  const failures: Error[] = []
  for (const backup of backups) {
    try {
      const count = await forgetErased(removals, backup)
      const note = count === null ? '; it is a backup of another log' : ''
      console.log(`${backup}: keys removed: ${count ?? 0}${note}`)
    } catch (error) {
      failures.push(error as Error)
    }
  }
  const [first] = failures
  if (first === undefined) return
  first.message = failures.map(({ message }) => message).join('\n')
  throw first
}
