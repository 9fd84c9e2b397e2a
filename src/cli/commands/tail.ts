import type { Command } from 'commander'
import { jsonLine } from '../../base/json-line.js'
import { decodeCommand } from '../../key-value/codec.js'
import { decodeExtendedCommand } from '../../key-value/extended-commands.js'
import { describeEntry } from '../../database/describe-entry.js'
import { connect } from '../connect.js'
import type { CommandContext } from '../context.js'
import type { ClientFlags } from '../flags.js'
import { addClientFlags, readDuration, readPositive } from '../flags.js'
import { valueFields } from '../value-fields.js'

interface TailFlags extends ClientFlags {
  readonly from?: number
  readonly to?: number
  readonly limit?: number
  readonly idle?: number
}

interface Change {
  readonly index: number
  readonly term: number
  readonly payload: Uint8Array
}

/** `clustor tail`: streams committed entries as NDJSON, in log order. */
export function addTail(program: Command, context: CommandContext): void {
  const command = program
    .command('tail')
    .description('stream committed entries as NDJSON until Ctrl-C')
    .option('--from <index>', 'first log index (default: the oldest retained)', readPositive)
    .option('--to <index>', 'exit when the log has reached this index', readPositive)
    .option('--limit <count>', 'exit after this many entries', readPositive)
    .option('--idle <duration>', 'exit after this long without an entry', readDuration)
  addClientFlags(command, context).action(async (flags: TailFlags) => {
    await tail(flags, context)
  })
}

async function tail(flags: TailFlags, context: CommandContext): Promise<void> {
  await using client = await connect(flags, context)
  using idle = new IdleTimer(flags.idle ?? null, context.signal)
  let printed = 0
  try {
    const changes = client.subscribe(flags.partition, {
      from: flags.from,
      to: flags.to,
      signal: idle.signal,
    })
    for await (const change of changes) {
      idle.restart()
      await context.output.write(`${jsonLine(describeChange(change))}\n`)
      printed += 1
      if (printed === flags.limit) break
    }
  } catch (error) {
    // Ctrl-C, a closed reader and an idle log are how a tail ends.
    if (!idle.signal.aborted) throw error
  }
}

/** An entry for people: key-value and typed commands decoded, other payloads as they are. */
export function describeChange({ index, term, payload }: Change): Record<string, unknown> {
  const typed = describeEntry(payload)
  if (typed !== null) return { index, term, ...typed }
  const command = decodeCommand(payload)
  if (command === null) return { index, term, ...describeOther(payload) }
  const { kind, key } = command
  switch (kind) {
    case 'put':
      return { index, term, command: kind, key, ...valueFields(command.value) }
    case 'delete':
      return { index, term, command: kind, key }
    case 'compare-and-set': {
      const { expectedVersion, value } = command
      const fields = value === null ? { value } : valueFields(value)
      return { index, term, command: kind, key, expectedVersion, ...fields }
    }
  }
}

function describeOther(payload: Uint8Array): Record<string, unknown> {
  const command = decodeExtendedCommand(payload)
  if (command === null) return valueFields(payload)
  if (command.kind === 'enqueue') {
    const { kind, value, ...fields } = command
    return { command: kind, ...fields, ...valueFields(value) }
  }
  if (command.kind !== 'transaction') {
    const { kind, ...fields } = command
    return { command: kind, ...fields }
  }
  const [then, otherwise] = [command.success, command.failure].map((steps) =>
    steps.map((step) => {
      if (step.kind !== 'put') return { [step.kind]: step.key }
      const { key, value, ttlMs, lease } = step
      return {
        put: key,
        ...valueFields(value),
        ...(ttlMs > 0 && { ttlMs }),
        ...(lease > 0 && { lease }),
      }
    }),
  )
  const conditions = command.comparisons.map(({ key, operator, operand }) => ({
    key,
    is: operator,
    ...(typeof operand === 'number' ? { version: operand } : valueFields(operand)),
  }))
  return { command: command.kind, if: conditions, then, else: otherwise }
}

/** Aborts when nothing restarted it for a while, or when the outer signal does. */
class IdleTimer {
  readonly #idle = new AbortController()
  readonly #ms: number | null
  readonly signal: AbortSignal
  #timer: NodeJS.Timeout | null = null

  constructor(ms: number | null, outer: AbortSignal) {
    this.#ms = ms
    this.signal = AbortSignal.any([outer, this.#idle.signal])
    this.restart()
  }

  restart(): void {
    if (this.#ms === null) return
    if (this.#timer !== null) {
      this.#timer.refresh()
      return
    }
    this.#timer = setTimeout(() => {
      this.#idle.abort('idle')
    }, this.#ms)
  }

  [Symbol.dispose](): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
  }
}
