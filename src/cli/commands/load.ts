import { basename } from 'node:path'
import type { Command } from 'commander'
import { valueBytesMax } from '../../key-value/codec.js'
import type { InputOptions } from '../../service.js'
import { InputFile, addInputFlags } from '../../service.js'
import { connect } from '../connect.js'
import type { CommandContext } from '../context.js'
import { exitCodes } from '../exit-codes.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readPositive } from '../flags.js'
import type { LoadSummary } from '../loader.js'
import { loadLines } from '../loader.js'
import { LoadProgress } from '../load-progress.js'

interface LoadFlags extends ClientFlags, InputOptions {
  readonly prefix?: string
  readonly window: number
  readonly fromLine: number
}

/** `clustor load FILE`: replicates the lines of a file in order. */
export function addLoad(program: Command, context: CommandContext): void {
  const command = program
    .command('load')
    .description('store the lines of a file, in order and exactly once')
    .argument('<file>', 'NDJSON, a JSON array, CSV or plain text; - reads standard input')
    .option(
      '--prefix <text>',
      'key prefix, followed by the line number (default: the file name and /)',
    )
    .option('--window <count>', 'maximum lines in flight', readPositive, 1024)
  addInputFlags(command, { onError: 'stop' })
  addClientFlags(command, context).action(async (file: string, flags: LoadFlags) => {
    await load(file, flags, context)
  })
}

async function load(file: string, flags: LoadFlags, context: CommandContext): Promise<void> {
  const input = await InputFile.open(file, flags, {
    recordBytesMax: valueBytesMax,
    note: (message) => {
      progress.remark(`clustor: ${message}`)
    },
  })
  await using client = await connect(flags, context)
  using progress = await LoadProgress.start(context.output, input.byteCount)
  const summary = await loadLines({
    input,
    prefix: flags.prefix ?? `${file === '-' ? 'stdin' : basename(file)}/`,
    window: flags.window,
    fromLine: flags.fromLine,
    put: (key, value) => client.keyValue(flags.partition).put(key, value),
    onProgress: (done) => {
      // The records of a compressed file have more bytes than the file.
      progress.update({ ...done, bytes: Math.min(done.bytes, input.bytesRead) })
    },
    signal: context.signal,
  })
  progress.end()
  input.summarize()
  printSummary(file, summary, flags, context)
}

function printSummary(
  file: string,
  summary: LoadSummary,
  flags: LoadFlags,
  context: CommandContext,
): void {
  const { output } = context
  const { lines, malformed, seconds, interrupted, failure } = summary
  if (flags.json) {
    output.json({ file, ...summary, failure: failure?.message ?? null })
  } else {
    const rate = Math.round(lines / seconds)
    output.line(
      `${lines} lines of ${file} in ${seconds.toFixed(2)} s: ${rate} lines/s, ` +
        `latency p50 ${summary.p50Ms.toFixed(2)} ms, p99 ${summary.p99Ms.toFixed(2)} ms` +
        (malformed > 0 ? `, ${malformed} malformed` : ''),
    )
  }
  if (malformed > 0) context.exitCode = exitCodes.failed
  if (interrupted) context.exitCode = exitCodes.interrupted
  if ((interrupted || failure !== null) && !flags.json) {
    output.note(`continue with --from-line ${summary.nextLine}`)
  }
  if (failure !== null) throw failure
}
