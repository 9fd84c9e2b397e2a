import type { Command } from 'commander'
import { Option } from 'commander'
import { ClustorError } from '../../src/base/errors.js'
import type { CommandContext } from '../../src/cli/context.js'
import type { EncryptionFlags } from '../../src/cli/encryption-flags.js'
import { addEncryptionFlags, withKeys } from '../../src/cli/encryption-flags.js'
import { readBytes, readPositive, readPositives } from '../../src/cli/flags.js'
import type { Options } from '../../src/config/options.js'
import { optionTable } from '../../src/config/options.js'
import { valueBytesMax } from '../../src/key-value/codec.js'
import type { BenchFlags } from '../flags.js'
import { addBenchFlags, listOption, runContextOf } from '../flags.js'
import { printReport } from '../report.js'
import { whatIsMissing } from './etcd.js'
import { formatReport } from './format.js'
import { benchCluster } from './run.js'
import { baselineNames } from './start-system.js'
import type { LoadName } from './systems.js'
import { isEmbedded, isForEtcd, loadNames } from './systems.js'

interface ClusterFlags extends BenchFlags, EncryptionFlags {
  readonly load: readonly LoadName[]
  readonly clients: readonly number[]
  readonly rate?: readonly number[]
  readonly seconds: number
  readonly idle?: number
  readonly warmUp: number
  readonly connections: number
  readonly durability: Options['durability']
  readonly tls?: true
  readonly borrow?: true
  readonly hostHeap?: number
  readonly against?: readonly (typeof baselineNames)[number][]
}

/** `clustor bench cluster`. */
export function addBenchCluster(bench: Command, context: CommandContext): void {
  const command = bench
    .command('cluster')
    .description('measure three nodes under closed-loop clients or at a fixed rate')
    .addOption(listOption('--load <loads>', 'operations to measure', loadNames).default(['put']))
    .option(
      '--clients <counts>',
      'concurrent clients, comma-separated',
      readPositives,
      [1, 4, 16, 64, 256, 1000],
    )
    .option('--rate <counts>', 'open loop: requests per second, comma-separated', readPositives)
    .option('--seconds <count>', 'measured seconds of a slice', readPositive, 1)
    .option('--idle <seconds>', 'time without load before the warm-up', readPositive)
    .option('--warm-up <seconds>', 'load before the first slice', readPositive, 15)
    .option('--connections <count>', 'connections of the loading process', readPositive, 4)
    .addOption(
      new Option('--durability <mode>', 'how the nodes sync')
        .choices(optionTable.durability.choices)
        .default(optionTable.durability.default),
    )
    .option('--tls', 'use mutual TLS with throwaway certificates')
    .option('--borrow', 'give the state machine of --load propose borrowsPayloads')
    .option('--host-heap <size>', 'objects that the program of an embedded node keeps', readBytes)
    .addOption(listOption('--against <systems>', 'also measure in each round', baselineNames))
  addEncryptionFlags(addBenchFlags(command, 5)).action(async (flags: ClusterFlags) => {
    await checkFlags(flags)
    const { rate: rates = [], durability, ledger } = flags
    const isOpenLoopOnly = rates.length > 0 && command.getOptionValueSource('clients') === 'default'
    const report = await withKeys(flags, (keysFile) =>
      benchCluster({
        ...runContextOf(flags, context),
        loads: flags.load,
        clients: isOpenLoopOnly ? [] : flags.clients,
        rates,
        payloadBytes: flags.payload,
        rounds: flags.rounds,
        seconds: flags.seconds,
        idleSeconds: flags.idle ?? 0,
        warmUpSeconds: flags.warmUp,
        connections: flags.connections,
        node: { durability, ledger, keysFile, tls: flags.tls === true },
        host: { borrowsPayloads: flags.borrow === true, heapBytes: flags.hostHeap ?? 0 },
        against: flags.against ?? [],
      }),
    )
    printReport(report, formatReport, flags, context)
  })
}

/** `choices` feeds the help and shell completion; the parser that follows it accepts a list of them. */
async function checkFlags({ against = [], load, ...flags }: ClusterFlags): Promise<void> {
  if (flags.payload > valueBytesMax && !load.every(isEmbedded)) {
    throw invalid(`--payload ${flags.payload} exceeds the largest value, ${valueBytesMax} bytes`)
  }
  if (flags.borrow === true && !load.includes('propose')) {
    throw invalid('--borrow needs --load propose; the other machines always borrow')
  }
  if (flags.hostHeap !== undefined && !load.some(isEmbedded)) {
    throw invalid('--host-heap needs --load propose or command, whose nodes are embedded')
  }
  if (against.includes('plain') && (flags.tls ?? flags.aead ?? flags.keys) === undefined) {
    throw invalid('--against plain needs --tls, --aead or --keys; otherwise both systems are equal')
  }
  if (against.includes('inline') && flags.ledger === 'inline') {
    throw invalid('--against inline needs another --ledger; otherwise both systems are equal')
  }
  if (!against.includes('etcd')) return
  if (!load.some(isForEtcd)) {
    throw invalid(
      '--against etcd needs --load put, first or get; etcd is measured with no other load',
    )
  }
  const missing = await whatIsMissing()
  if (missing !== null) throw invalid(`--against etcd is not possible: ${missing}`)
}

const invalid = (message: string): ClustorError => new ClustorError('ERR_INVALID_ARGUMENT', message)
