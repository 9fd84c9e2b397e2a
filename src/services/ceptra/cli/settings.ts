import { jsonLine, parseBytes, parseDuration } from 'clustor/service'
import { Command, InvalidArgumentError } from 'commander'
import { parseLine } from '../engine/event.js'
import type { SettingsVersion } from '../engine/settings.js'
import { impacts, settingNames, settingTable } from '../engine/settings.js'
import { countUpTo } from './arguments.js'
import { moment } from './describe.js'
import type { ServerOptions } from './server.js'
import { clientOf, withServer } from './server.js'

type ReadOptions = ServerOptions & { readonly json?: true }

/** `settings`: show, change, list and take back. */
export function settingsCommand(): Command {
  const settings = new Command('settings').description(
    'show and change the settings of the cluster',
  )
  withServer(settings.command('show'))
    .description('show each setting, and when changing it takes effect')
    .option('--json', 'print JSON')
    .action(show)
  withServer(settings.command('set'))
    .description('change settings atomically, as one new version')
    .argument('<name=value...>', 'a value is JSON, 2h, 64MiB, or the word default', addAssignment)
    .action(async (patch: object, options: ServerOptions) => {
      tell(await clientOf(options).post('/v1/settings', patch))
    })
  withServer(settings.command('history'))
    .description('list the last 100 versions')
    .option('--json', 'print NDJSON')
    .action(history)
  withServer(settings.command('rollback'))
    .description('create a new version with the values of an earlier one')
    .argument('<version>', 'a version from `ceptra settings history`', countUpTo(2 ** 31))
    .action(async (version: number, options: ServerOptions) => {
      tell(await clientOf(options).post(`/v1/settings/rollback?to=${version}`))
    })
  return settings
}

function addAssignment(text: string, patch: object = {}): object {
  const [, name, value = ''] = /^([^=]+)=(.+)$/.exec(text) ?? []
  if (name === undefined)
    throw new InvalidArgumentError('Expected NAME=VALUE, such as ready_threshold=0.5.')
  return { ...patch, [name]: value === 'default' ? null : valueOf(name, value) }
}

/** Text that cannot be read is sent as it is: the node says what the setting takes. */
function valueOf(name: string, text: string): unknown {
  const size = /_bytes(_|$)/.test(name) ? parseBytes(text) : null
  const duration = name.endsWith('_ms') ? parseDuration(text) : null
  return size ?? duration ?? parseLine(text) ?? text
}

async function show(options: ReadOptions): Promise<void> {
  const current = await clientOf(options).get<SettingsVersion>('/v1/settings')
  const rows = settingNames.map(
    (name) =>
      `  ${name.padEnd(32)} ${JSON.stringify(current.values[name]).padEnd(12)} ${settingTable[name].impact}`,
  )
  console.log(
    options.json
      ? JSON.stringify(current, null, 2)
      : [`version ${current.version}`, ...rows].join('\n'),
  )
}

async function history(options: ReadOptions): Promise<void> {
  for (const each of await clientOf(options).get<SettingsVersion[]>('/v1/settings/history')) {
    const what = each.version === 1 ? 'the defaults' : `${moment(each.at_ms)}  ${changesOf(each)}`
    console.log(options.json ? jsonLine(each) : `${each.version}  ${what}`)
  }
}

function tell(made: SettingsVersion): void {
  const { version, impact, changed_keys: changed } = made
  console.log(
    changed.length === 0
      ? `version ${version} has these values already`
      : `version ${version}: ${changesOf(made)} (${impact}: ${impacts[impact]})`,
  )
}

const changesOf = ({ changed_keys: changed, values }: SettingsVersion): string =>
  changed.map((name) => `${name}=${JSON.stringify(values[name])}`).join(' ')
