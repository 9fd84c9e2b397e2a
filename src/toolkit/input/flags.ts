import type { Command } from 'commander'
import { InvalidArgumentError, Option } from 'commander'
import { parseCount } from '../../config/units.js'
import type { Format, InputOptions } from './options.js'
import { formats } from './options.js'
import { TimeZone } from './time-zone.js'

/** Adds the flags of `InputOptions` to a command.
 *  @param defaults.hasFields the command needs records with fields, which plain text has not. */
export function addInputFlags(
  command: Command,
  defaults: {
    readonly onError: NonNullable<InputOptions['onError']>
    readonly hasFields?: boolean
  },
): Command {
  const choices: Format[] = formats.filter(
    (format) => format !== 'plain' || defaults.hasFields !== true,
  )
  return command
    .addOption(new Option('--format <format>', 'format of the input').choices(choices))
    .option('--encoding <name>', 'such as windows-1252 (default: UTF-8, or by the byte order mark)')
    .option(
      '--delimiter <character>',
      'CSV field separator, or tab (default: found in the header)',
      readDelimiter,
    )
    .option(
      '--header-line <number>',
      'line of the CSV header, if there are notes above it',
      readLineNumber,
    )
    .addOption(
      new Option('--decimal <mark>', 'decimal mark of CSV numbers').choices(['point', 'comma']),
    )
    .addOption(
      new Option('--on-error <what>', 'what to do with a malformed record')
        .choices(['stop', 'continue'])
        .default(defaults.onError),
    )
    .option(
      '--from-line <number>',
      'skip the lines, or array elements, before this one',
      readLineNumber,
      1,
    )
}

/** Adds the flags of `EventOptions` to a command. */
export function addEventFlags(command: Command): Command {
  return command
    .option('--id <field>', 'field with the id of an event (default: id)')
    .option('--no-id', 'read no id from the records, such as a row number that repeats')
    .option('--time <field>', 'field with the time of an event (default: time)')
    .option('--no-time', 'read no time from the records')
    .addOption(
      new Option('--time-unit <unit>', 'unit of numeric times').choices(['s', 'ms', 'us', 'ns']),
    )
    .option(
      '--time-zone <zone>',
      'zone of times without one, such as Europe/Berlin (default: UTC)',
      readZone,
    )
    .addOption(new Option('--date-order <order>', 'how to read 05/03/2024').choices(['dmy', 'mdy']))
}

function readDelimiter(text: string): string {
  if (text === 'tab' || text === '\\t') return '\t'
  if (/^[\t -~]$/.test(text) && text !== '"') return text
  throw new InvalidArgumentError('Give one ASCII character other than a quote, or tab.')
}

function readLineNumber(text: string): number {
  const number = parseCount(text)
  if (number !== null && number >= 1) return number
  throw new InvalidArgumentError('It must be a whole number of at least 1.')
}

function readZone(name: string): string {
  try {
    new TimeZone(name).momentsOf(0)
    return name
  } catch {
    throw new InvalidArgumentError(
      'Give a name such as Europe/Berlin, or an offset such as +02:00.',
    )
  }
}
