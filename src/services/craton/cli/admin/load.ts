import type { EventOptions, InputOptions, ObjectRecord, Place } from 'clustor/service'
import {
  EventFields,
  FileError,
  InputFile,
  RecordError,
  addEventFlags,
  addInputFlags,
  quote,
  similarField,
} from 'clustor/service'
import type { Command } from 'commander'
import { Option } from 'commander'
import type { CratonClient, NewEvent } from '../../client/client.js'
import { CratonError } from '../../core/errors.js'
import { checkStructure } from '../../core/json.js'
import { common, connect, patient, print } from '../run.js'

const batchEventsMax = 250
/** Bounds the memory of a batch of very long records. */
const batchCharactersMax = 16 * 1024 * 1024

interface LoadOptions extends InputOptions, EventOptions {
  readonly type: string
  readonly stream?: string
  readonly streamName?: string
  readonly source?: string
  readonly fromLine: number
}

interface Line extends Place {
  readonly event: NewEvent
  readonly characters: number
  /** False if the record lacks the field of `--stream`. */
  readonly hasStream: boolean
}

/** `craton-admin load FILE`. */
export function addLoadCommand(program: Command): void {
  const command = program
    .command('load')
    .description('append the records of a file as events; those with an id are deduplicated')
    .argument('<FILE>', 'NDJSON, a JSON array or CSV; - for standard input')
    .requiredOption('--type <TYPE>', 'type of the events')
    .option('--source <SOURCE>', 'source of the events; ids need be unique only within it')
    .option('--stream <FIELD>', 'the field that holds the stream name, such as user or repo.name')
    .addOption(new Option('--stream-name <NAME>', 'one stream for all events').conflicts('stream'))
  addEventFlags(addInputFlags(command, { onError: 'stop', hasFields: true })).action(load)
}

async function load(file: string, options: LoadOptions, command: Command): Promise<void> {
  const { type, stream, streamName, source } = options
  if ((stream ?? streamName) === undefined)
    command.error("error: specify '--stream <FIELD>' or '--stream-name <NAME>'")
  const input = await InputFile.open(file, options, {
    note,
    nameFields: [...EventFields.namesOf(options), stream ?? ''],
  })
  const fallbacks = {
    id: 'another load would append it again',
    time: 'the time of the load is used',
  }
  const identities = new EventFields(options, fallbacks, input.warn)
  const streams = new StreamField(stream ?? '', input)
  const writer = new BatchWriter(connect(common(command), patient), input, options.fromLine)
  const lines = input.objects((record): Line => {
    checkKeys(record)
    const subject = streamName ?? streams.read(record)
    const { id, timeMs, finerDigits = '' } = identities.read(record)
    const event = {
      type,
      subject: subject ?? stream ?? '',
      data: record.fields,
      ...(source === undefined ? {} : { source }),
      ...(id === null ? {} : { id }),
      ...(timeMs === null
        ? {}
        : { time: new Date(timeMs).toISOString().replace('Z', `${finerDigits}Z`) }),
    }
    const { lineNumber, position, text } = record
    return { lineNumber, position, event, characters: text.length, hasStream: subject !== null }
  })
  try {
    await writer.writeAll(lines, (line) => line.hasStream || streams.isName(line))
  } catch (error) {
    if (writer.nextLine > 1)
      note(`${writer.events} events were written; continue with --from-line ${writer.nextLine}`)
    throw error
  } finally {
    input.summarize()
  }
  const { events, repeated } = writer
  const skipped = input.skippedCount
  const known = repeated > 0 ? `, ${repeated} were there already` : ''
  const left = skipped > 0 ? `, ${skipped} skipped` : ''
  print(common(command), { events, repeated, skipped }, () => `${events} events${known}${left}`)
  if (skipped > 0) process.exitCode = 1
}

/** Parsing has kept only the last of repeated keys, so the server would not see them. */
function checkKeys({ original }: ObjectRecord): void {
  try {
    if (original !== null) checkStructure(original)
  } catch (error) {
    throw error instanceof CratonError ? new RecordError(error.message) : error
  }
}

function note(message: string): void {
  console.error(`craton-admin: ${message}`)
}

/** `--stream` names a field, or the stream itself in a file that has neither that field nor one much like it. */
class StreamField {
  readonly #name: string
  readonly #input: InputFile
  readonly #subject: string
  #isSeen = false

  constructor(name: string, input: InputFile) {
    this.#name = name
    this.#input = input
    this.#subject = `field ${quote(name)} (--stream)`
  }

  /** @returns null if the record lacks the field. */
  read({ fields }: ObjectRecord): string | null {
    const found = fieldAt(fields, this.#name)
    this.#isSeen ||= found !== undefined || this.#input.columns.includes(this.#name)
    const value = found ?? null
    if (typeof value === 'string' || typeof value === 'number') return String(value)
    if (value !== null) throw new RecordError(`${this.#subject} is not a string or a number`)
    const similar = this.#isSeen ? undefined : similarField(fields, this.#name)
    if (similar === undefined) return null
    throw new FileError(
      `${this.#subject} is missing, but the record has ${quote(similar)}; name that field, or one stream with --stream-name`,
    )
  }

  /** Decides about a record without the field, once the rest of its chunk has been read. Skips it if other records have the field. */
  isName(place: Place): boolean {
    const finding = `${this.#subject} is missing`
    if (this.#isSeen) this.#input.skip(place, finding)
    else
      this.#input.warn(
        place,
        finding,
        `written to the stream ${quote(this.#name)}, as by --stream-name`,
      )
    return !this.#isSeen
  }
}

/** The value at a path such as `repo.name`. A key that contains dots itself comes first.
 *  @returns null if only the start of the path exists; undefined if none of it does. */
function fieldAt(outer: unknown, path: string): unknown {
  if (typeof outer !== 'object' || outer === null) return undefined
  const fields = outer as Readonly<Record<string, unknown>>
  if (Object.hasOwn(fields, path)) return fields[path]
  const parents = Object.keys(fields).filter(
    (key) => path.startsWith(`${key}.`) && typeof fields[key] === 'object',
  )
  if (parents.length === 0) return undefined
  const values = parents.map((key) => fieldAt(fields[key], path.slice(key.length + 1)) ?? null)
  return values.find((value) => value !== null) ?? null
}

class BatchWriter {
  readonly #client: CratonClient
  readonly #input: InputFile
  readonly #batch: Line[] = []
  #characters = 0
  events = 0
  repeated = 0
  /** The first position that is not known to be written. */
  nextLine: number

  constructor(client: CratonClient, input: InputFile, fromLine: number) {
    this.#client = client
    this.#input = input
    this.nextLine = fromLine
  }

  async writeAll(groups: AsyncIterable<Line[]>, accepts: (line: Line) => boolean): Promise<void> {
    try {
      for await (const lines of groups) {
        for (const line of lines) {
          if (!accepts(line)) continue
          this.#characters += line.characters
          if (this.#batch.push(line) >= batchEventsMax || this.#characters >= batchCharactersMax)
            await this.#flush()
        }
      }
    } finally {
      // The records before a malformed one are written too.
      await this.#flush()
    }
  }

  async #flush(): Promise<void> {
    this.#characters = 0
    await this.#write(this.#batch.splice(0))
  }

  async #write(batch: readonly Line[]): Promise<void> {
    const last = batch.at(-1)
    if (last === undefined) return
    try {
      const events = batch.map(({ event }) => event)
      const { duplicate } = await this.#client.append({ events })
      if (duplicate === true) this.repeated += batch.length
      else this.events += batch.length
      this.nextLine = last.position + 1
    } catch (error) {
      if (!isCausedByEvents(error)) throw error
      if (batch.length === 1) this.#input.skip(last, describe(error, last.event))
      else {
        await this.#write(batch.slice(0, batch.length >> 1))
        await this.#write(batch.slice(batch.length >> 1))
      }
    }
  }
}

/** Two tables may both have a row 1, and one row may change twice. */
function describe({ code, message, fields }: CratonError, { id }: NewEvent): string {
  if (code !== 'id_conflict') return message.replace(/^event 1 /, 'the event ')
  return `a different event at position ${String(fields['position'])} has the id ${quote(id)}; give another table its own --source, name a unique field with --id, or pass --no-id`
}

/** Halving the batch gets the other events through: those of a file that has grown since it was loaded, or that has a bad line. */
const isCausedByEvents = (error: unknown): error is CratonError =>
  error instanceof CratonError &&
  (['id_conflict', 'invalid_request', 'erased'].includes(error.code) ||
    error.fields['limit'] === 'max_batch_size' ||
    error.fields['limit'] === 'max_record_size')
