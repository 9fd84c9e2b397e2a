/** From the records of a user's file to the lines that `/append` and a backtest take. */
import { createHash, randomUUID } from 'node:crypto'
import path from 'node:path'
import type { InputOptions, TextRecord } from 'clustor/service'
import { addEventFlags, addInputFlags, EventFields, FieldCheck, InputFile } from 'clustor/service'
import type { Command } from 'commander'
import { Option } from 'commander'
import type { MappingOptions } from '../ingest/mapping.js'
import { EventMapping } from '../ingest/mapping.js'
import { presetNames } from '../ingest/presets.js'
import type { Bundle } from '../language/bundle.js'
import type { PayloadField } from '../language/payload-fields.js'
import { payloadFields } from '../language/payload-fields.js'
import { note } from './describe.js'

/** An event as one line of JSON. */
export interface EventLine extends TextRecord {
  /** The line as the file has it, if that is the same event with its long numbers unquoted; else null. */
  readonly unquoted: string | null
}

interface EventFileSettings {
  /** The summary names the fields that these read and the records lack. */
  readonly bundles: readonly Bundle[]
  /** What happens to an event without a time. */
  readonly withoutTime: string
  readonly needsTime?: boolean
  readonly recordBytesMax?: number
}

export class EventFile {
  readonly input: InputFile
  readonly #mapping: EventMapping

  static async open(
    name: string,
    options: InputOptions & MappingOptions,
    settings: EventFileSettings,
  ): Promise<EventFile> {
    const fields = payloadFields(settings.bundles)
    const labels = fields.filter(({ isLabel, isNumber }) => isLabel && !isNumber)
    const timeColumns = typeof options.time === 'string' ? options.time.split(',') : []
    const nameFields = [
      ...EventFields.namesOf(options),
      ...timeColumns,
      ...labels.flatMap((field) => field.path),
    ]
    const input = await InputFile.open(name, options, {
      note,
      ...settings,
      nameFields,
      roundsFractions: true,
    })
    return new EventFile(input, options, { ...settings, fields })
  }

  private constructor(
    input: InputFile,
    options: MappingOptions,
    { fields, withoutTime, needsTime = false }: EventFileSettings & { fields: PayloadField[] },
  ) {
    // Derived ids repeat when a file is loaded again. Standard input has no name, and the same line twice is two events.
    const origin = input.name === '-' ? randomUUID() : path.basename(input.name, '.gz')
    this.input = input
    this.#mapping = new EventMapping(options, {
      warn: input.warn,
      fields,
      deriveId: (record) => `${origin}:${record.position}:${digestOf(record.fields)}`,
      fallbacks: {
        id: 'an id is derived from the file and the line',
        time: withoutTime,
        needsTime,
      },
      check: new FieldCheck(fields, input.warn),
    })
  }

  lines(): AsyncGenerator<EventLine[]> {
    return this.input.objects((record) => {
      const { lineNumber, position, original } = record
      const text = this.#mapping.map(record)
      const isQuoted = text === record.text && original !== null && text !== original
      const isSameEvent =
        isQuoted && typeof (JSON.parse(original) as { id?: unknown }).id === 'string'
      return { lineNumber, position, text, unquoted: isSameEvent ? original : null }
    })
  }
}

/** Adds the flags of every command that reads a file of events. */
export const addEventFileFlags = (command: Command): Command =>
  addEventFlags(addInputFlags(command, { onError: 'continue', hasFields: true }))
    .addOption(
      new Option('--preset <name>', 'the program that wrote the records').choices(presetNames),
    )
    .option('--source <name>', 'the sender of records that name none; with --preset, of all')
    .option('--key <field>', 'field with the partition key, such as user')

const digestOf = (fields: object): string =>
  createHash('sha256').update(JSON.stringify(fields)).digest('hex').slice(0, 12)
