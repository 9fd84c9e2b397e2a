import type { Command } from 'commander'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { benchSnapshot } from './run.js'
import type { CommandContext } from '../../src/cli/context.js'
import { readBytes, readCount } from '../../src/cli/flags.js'

interface SnapshotFlags {
  readonly bytes: number
  readonly cuts: number
  readonly dir: string
  readonly json?: true
}

/** `clustor bench snapshot`: a node gets a large state over a link that breaks. */
export function addBenchSnapshot(bench: Command, { output, signal }: CommandContext): void {
  bench
    .command('snapshot')
    .description('measure a snapshot transfer over a link that breaks')
    .option('--bytes <size>', 'size of the state', readBytes, 2 ** 30)
    .option('--cuts <count>', 'how often the link breaks', readCount, 5)
    .option(
      '--dir <directory>',
      'directory on the disk to use; test files are removed',
      diskTmpdir(),
    )
    .option('--json', 'print JSON')
    .action(async ({ bytes, cuts, dir: directory, json }: SnapshotFlags) => {
      const onProgress = (text: string): void => output.note(text)
      const report = await benchSnapshot({ bytes, cuts, directory, onProgress, signal })
      if (json) output.json(report)
      else for (const [name, value] of Object.entries(report)) output.line(`${name} ${value}`)
    })
}
