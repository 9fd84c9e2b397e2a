import { writeFile } from 'node:fs/promises'
import type { Command } from 'commander'
import { InvalidArgumentError } from 'commander'
import { diskTmpdir } from '../../src/os/disk-tmpdir.js'
import { formatAppendReport } from './format.js'
import { formatAppendPage } from './html.js'
import { defaultPeerCache } from './peer-install.js'
import { benchAppend } from './run.js'
import { peerNames, type PeerName } from './settings.js'
import { optionTable } from '../../src/config/options.js'
import type { CommandContext } from '../../src/cli/context.js'
import { readBytes, readChoices, readPositive, readPositives } from '../../src/cli/flags.js'
import { readPagePath } from '../html/page.js'
import { printReport } from '../report.js'

const {
  ledger: ledgerOption,
  durability: durabilityOption,
  blockAlignmentBytes: alignmentOption,
} = optionTable

interface AppendFlags {
  readonly payload: readonly number[]
  readonly appenders: readonly number[]
  readonly batch: readonly number[]
  readonly ledger: readonly (typeof ledgerOption.choices)[number][]
  readonly durability: readonly (typeof durabilityOption.choices)[number][]
  readonly aead: readonly boolean[]
  readonly trailers: readonly boolean[]
  readonly logs: readonly number[]
  readonly blockAlignment: readonly number[]
  readonly against: readonly PeerName[]
  readonly rounds: number
  readonly seconds: number
  readonly prime: boolean
  readonly eventLoop?: true
  readonly dir: string
  readonly html?: string
  readonly json?: true
}

/** `clustor bench append`: every list is crossed with every other. */
export function addBenchAppend(bench: Command, context: CommandContext): void {
  const command = bench
    .command('append')
    .description('compare the log with raw system calls and other stores')
  addLoadFlags(command)
  addLogFlags(command)
    .option('--against <names>', `${peerNames.join(', ')} or all; npm installs them`, readPeers, [])
    .option('--rounds <count>', 'number of rounds; results are their medians', readPositive, 3)
    .option('--seconds <count>', 'measured seconds of a load', readPositive, 1)
    .option('--no-prime', 'start without recycled segments, so that zero-filling is measured')
    .option('--event-loop', 'also measure event-loop delay')
    .option(
      '--dir <directory>',
      'directory on the disk to measure; test files are removed',
      diskTmpdir(),
    )
    .option('--html <file>', 'also write an HTML report', readPagePath)
    .option('--json', 'print JSON')
    .action((flags: AppendFlags) => runBenchAppend(flags, context))
}

function addLoadFlags(command: Command): Command {
  return command
    .option('--payload <sizes>', 'entry sizes, comma-separated', readSizes, [256])
    .option(
      '--appenders <counts>',
      'concurrent appenders, comma-separated',
      readPositives,
      [1, 16, 256],
    )
    .option('--batch <counts>', 'entries per append, comma-separated', readPositives, [1])
}

function addLogFlags(command: Command): Command {
  return command
    .option('--ledger <modes>', `of ${ledgerOption.choices.join(', ')}`, readLedgers, [
      ledgerOption.default,
    ])
    .option(
      '--durability <modes>',
      `of ${durabilityOption.choices.join(', ')}`,
      readDurabilities,
      durabilityOption.choices,
    )
    .option('--aead [states]', 'encrypt blocks: off, on or off,on', readStates, [false])
    .option('--trailers [states]', 'seal segments: off, on or off,on', readStates, [false])
    .option('--logs <counts>', 'logs that the appenders share', readPositives, [1])
    .option('--block-alignment <sizes>', 'blocks begin at multiples of it', readAlignments, [
      alignmentOption.default,
    ])
}

async function runBenchAppend(flags: AppendFlags, context: CommandContext): Promise<void> {
  const { payload, appenders, batch, ledger, durability, aead, trailers, logs, against } = flags
  const report = await benchAppend({
    directory: flags.dir,
    matrix: {
      payloads: payload,
      concurrencies: appenders,
      batches: batch,
      ledgers: ledger,
      durabilities: durability,
      // A flag without a value switches on.
      aead: Array.isArray(aead) ? aead : [true],
      trailers: Array.isArray(trailers) ? trailers : [true],
      logs,
      blockAlignments: flags.blockAlignment,
      against,
    },
    rounds: flags.rounds,
    seconds: flags.seconds,
    primed: flags.prime,
    eventLoop: flags.eventLoop === true,
    peerCache: defaultPeerCache(context.environment),
    onProgress: (text) => {
      context.output.note(text)
    },
    signal: context.signal,
  })
  if (flags.html !== undefined) await writeFile(flags.html, formatAppendPage(report))
  printReport(report, formatAppendReport, flags, context)
}

const readSizes = (text: string): number[] => text.split(',').map(readEntryBytes)

function readEntryBytes(text: string): number {
  const bytes = readBytes(text)
  if (bytes >= 1 && bytes <= entryBytesMax) return bytes
  throw new InvalidArgumentError('It must be from 1B to 1MiB.')
}

const readAlignments = (text: string): number[] => text.split(',').map(readAlignment)

function readAlignment(text: string): number {
  const bytes = readBytes(text)
  const { min, max } = alignmentOption
  if (bytes >= min && bytes <= max && Number.isInteger(Math.log2(bytes))) return bytes
  throw new InvalidArgumentError(`It must be a power of two from ${min} to ${max} bytes.`)
}

/** So that the largest entries still fit a segment. */
const entryBytesMax = 1024 * 1024

const readLedgers = readChoices(ledgerOption.choices)
const readDurabilities = readChoices(durabilityOption.choices)
const readOnOff = readChoices(['off', 'on'])
const readStates = (text: string): boolean[] => readOnOff(text).map((state) => state === 'on')
const readPeerNames = readChoices(peerNames)

const readPeers = (text: string): readonly PeerName[] =>
  text === 'all' ? peerNames : readPeerNames(text)
