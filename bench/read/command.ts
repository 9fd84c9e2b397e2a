import { InvalidArgumentError, type Command } from 'commander'
import type { CommandContext } from '../../src/cli/context.js'
import { readBytes, readChoices, readDuration, readPositive } from '../../src/cli/flags.js'
import { defaultPeerCache } from '../append/peer-install.js'
import { addRunFlags, listOption, runContextOf, type BenchFlags } from '../flags.js'
import { printReport } from '../report.js'
import { formatReadReport } from './format.js'
import { readLoads, type ReadLoad } from './loads.js'
import { readPeerNames, type ReadPeerName } from './peer-stores.js'
import { benchRead } from './run.js'

interface ReadFlags extends BenchFlags {
  readonly entries: number
  readonly load: readonly ReadLoad[]
  readonly against: readonly ReadPeerName[]
  readonly baseline?: string
  readonly borrow?: true
  readonly slice: number
}

/** A payload begins with its index. */
const payloadBytesMin = 4
const payloadBytesMax = 1024 * 1024

/** `clustor bench read`. */
export function addBenchRead(bench: Command, context: CommandContext): void {
  const peers = `${readPeerNames.join(', ')} or all; npm installs them`
  const command = bench
    .command('read')
    .description('compare replay and random reads of the log with other stores')
    .addOption(listOption('--load <loads>', 'ways to read', readLoads).default(readLoads))
    .option('--payload <size>', 'size of an entry', readPayloadBytes, 4096)
    .option('--entries <count>', 'entries in each store', readPositive, 32_768)
    .option('--against <names>', peers, readPeers, [])
    .option('--baseline <checkout>', 'also measure the log of another built checkout')
    .option('--borrow', 'also measure a log that is read with borrowsPayloads')
    .option('--slice <duration>', 'measured time of a load in each round', readDuration, 500)
  addRunFlags(command, 3).action(async (flags: ReadFlags) => {
    const report = await benchRead({
      ...runContextOf(flags, context),
      entryCount: flags.entries,
      payloadBytes: flags.payload,
      loads: flags.load,
      against: flags.against,
      baseline: flags.baseline ?? null,
      borrows: flags.borrow === true,
      rounds: flags.rounds,
      sliceMs: flags.slice,
      peerCache: defaultPeerCache(context.environment),
    })
    printReport(report, formatReadReport, flags, context)
  })
}

function readPayloadBytes(text: string): number {
  const bytes = readBytes(text)
  if (bytes >= payloadBytesMin && bytes <= payloadBytesMax) return bytes
  throw new InvalidArgumentError('It must be from 4B to 1MiB.')
}

const readPeers = (text: string): readonly ReadPeerName[] =>
  text === 'all' ? readPeerNames : readChoices(readPeerNames)(text)
