import type { Command } from 'commander'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { benchDisk } from './run.js'
import type { CommandContext } from '../../src/cli/context.js'
import { readBytes } from '../../src/cli/flags.js'

interface DiskFlags {
  readonly bytes: number
  readonly snapshotLogBytes: number
  readonly dir: string
  readonly json?: true
}

/** `clustor bench disk`: how much room a partition takes that runs for long, and how soon it is back. */
export function addBenchDisk(bench: Command, { output, signal }: CommandContext): void {
  bench
    .command('disk')
    .description('measure disk use and restart time while overwriting 1,000 keys')
    .option('--bytes <size>', 'total size of the writes', readBytes, 5 * 2 ** 30)
    .option('--snapshot-log-bytes <size>', "the node's snapshotLogBytes", readBytes, 2 ** 29)
    .option(
      '--dir <directory>',
      'directory on the disk to use; test files are removed',
      diskTmpdir(),
    )
    .option('--json', 'print JSON')
    .action(async ({ bytes, snapshotLogBytes, dir: directory, json }: DiskFlags) => {
      const onProgress = (text: string): void => output.note(text)
      const report = await benchDisk({ bytes, snapshotLogBytes, directory, onProgress, signal })
      if (json) output.json(report)
      else for (const [name, value] of Object.entries(report)) output.line(`${name} ${value}`)
    })
}
