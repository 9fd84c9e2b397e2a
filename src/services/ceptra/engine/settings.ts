import { CeptraError } from '../errors.js'

/** When a change takes effect, from the lightest to the heaviest. */
export const impacts = {
  Hot: 'in effect at once',
  Reconfigure: 'in effect from an entry in the log of each partition',
  Restart: 'in effect when each node has been restarted',
} as const
export type Impact = keyof typeof impacts

interface Setting<Value> {
  readonly impact: Impact
  readonly default: Value
  /** What a value must be, in words. */
  readonly wanted: string
  readonly accepts: (value: unknown) => boolean
}

const whole = (impact: Impact, value: number, least: number, most: number): Setting<number> => ({
  impact,
  default: value,
  wanted: `a whole number from ${least} to ${most}`,
  accepts: (given) => Number.isInteger(given) && Number(given) >= least && Number(given) <= most,
})

const ratio: Setting<number> = {
  impact: 'Hot',
  default: 0.99,
  wanted: 'a number from 0 to 1',
  accepts: (given) => typeof given === 'number' && given >= 0 && given <= 1,
}

const partitions: Setting<readonly string[]> = {
  impact: 'Hot',
  default: [],
  wanted: 'a list of partitions, such as ["p1"]',
  accepts: (given) =>
    Array.isArray(given) &&
    given.every((name) => typeof name === 'string' && /^p\d\d?$/.test(name)),
}

const dayMs = 86_400_000
const yearMs = 365 * dayMs
const mebibyte = 1024 ** 2
const gibibyte = 1024 ** 3

/** Every setting of a cluster. docs/settings.md says what each does; a test compares the two. */
export const settingTable = {
  ready_threshold: ratio,
  noncritical_partitions: partitions,
  warmup_grace_ms: whole('Hot', 600_000, 30_000, dayMs),
  checkpoint_interval_ms: whole('Hot', 30_000, 1_000, 3_600_000),
  checkpoint_bytes_per_second_max: whole('Hot', mebibyte, 1, gibibyte),
  control_snapshot_interval_ms: whole('Hot', 60_000, 1_000, 3_600_000),
  backup_check_interval_ms: whole('Hot', dayMs, 1_000, yearMs),
  dedup_window_ms: whole('Reconfigure', 30 * 60_000, 1_000, yearMs),
  dedup_bytes_max: whole('Reconfigure', 256 * mebibyte, 1024, 2 * gibibyte),
  state_bytes_max: whole('Reconfigure', 256 * mebibyte, 64 * 1024, 64 * gibibyte),
  log_retention_ms: whole('Restart', dayMs, 60_000, yearMs),
  log_retention_bytes: whole('Restart', 8 * gibibyte, mebibyte, 1024 * gibibyte),
}
export type SettingName = keyof typeof settingTable
export type SettingValues = {
  readonly [Name in SettingName]: (typeof settingTable)[Name]['default']
}

export const settingNames = (Object.keys(settingTable) as SettingName[]).sort()

export const defaultSettings = Object.fromEntries(
  settingNames.map((name) => [name, settingTable[name].default]),
) as SettingValues

/** What people look for here, and where it is instead. */
const elsewhere = new Map([
  ['wal_path', 'each node has its own, CEPTRA_WAL_DIR'],
  ['pane_size_q', 'a pane is a 240th of its window, which a new version of the bundle changes'],
  ['lateness_allowance_L', 'it is time.lateness of a bundle'],
])

/** One version of the settings. */
export interface SettingsVersion {
  readonly version: number
  /** The leader's time; 0 for the first. */
  readonly at_ms: number
  readonly impact: Impact
  readonly changed_keys: readonly SettingName[]
  readonly values: SettingValues
}

/** The body of an entry `settings`. In a patch, null stands for the default. */
export type SettingsChange = { readonly patch: unknown } | { readonly rollback: number }

const versionsMax = 100

/** The settings of a partition with their history. Those of `p0` are the cluster's; the others copy what their engines need. */
export class SettingsHistory {
  versions: readonly SettingsVersion[] = [
    { version: 1, at_ms: 0, impact: 'Hot', changed_keys: [], values: defaultSettings },
  ]

  get current(): SettingsVersion {
    return this.versions.at(-1) as SettingsVersion
  }

  /** What changes nothing makes no version, so it is safe to repeat. @throws ERR_SETTING, and nothing has changed. */
  apply(change: SettingsChange, leaderMs: number): SettingsVersion {
    const { current } = this
    const values =
      'rollback' in change ? this.#valuesOf(change.rollback) : patched(current.values, change.patch)
    const changed = differences(current.values, values)
    const heaviest = (Object.keys(impacts) as Impact[]).findLast((impact) =>
      changed.some((name) => settingTable[name].impact === impact),
    )
    if (heaviest === undefined) return { ...current, impact: 'Hot', changed_keys: [] }
    const next = {
      version: current.version + 1,
      at_ms: leaderMs,
      impact: heaviest,
      changed_keys: changed,
      values,
    }
    this.versions = [...this.versions, next].slice(-versionsMax)
    return next
  }

  save(): readonly SettingsVersion[] {
    return this.versions.map((each) => ({
      ...each,
      values: portable(each.values) as SettingValues,
    }))
  }

  load(versions: readonly SettingsVersion[]): void {
    this.versions = versions.map((each) => ({
      ...each,
      values: { ...defaultSettings, ...each.values },
    }))
  }

  #valuesOf(version: number): SettingValues {
    const found = this.versions.find((each) => each.version === version)
    if (found !== undefined) return found.values
    throw refusal(`the settings have no version ${version}; \`ceptra settings history\` lists them`)
  }
}

/** Leaves out `state_bytes_max` while it has its default, because nodes from before its gate refuse the name. */
export function portable(values: SettingValues): Partial<SettingValues> {
  const { state_bytes_max: bytes, ...others } = values
  return bytes === defaultSettings.state_bytes_max ? others : values
}

/** The settings that differ, sorted. @param impact only those of this one. */
export const differences = (a: SettingValues, b: SettingValues, impact?: Impact): SettingName[] =>
  settingNames
    .filter((name) => impact === undefined || settingTable[name].impact === impact)
    .filter((name) => String(a[name]) !== String(b[name]))

/** @throws ERR_SETTING naming everything that is wrong. */
export function patched(values: SettingValues, patch: unknown): SettingValues {
  if (typeof patch !== 'object' || patch === null || Array.isArray(patch)) {
    throw refusal('settings are a JSON object, such as {"ready_threshold": 0.5}')
  }
  const given = Object.entries(patch) as [SettingName, unknown][]
  const problems = given.flatMap(([name, value]) => problemOf(name, value) ?? [])
  if (problems.length > 0) throw refusal(problems.join('; '))
  return {
    ...values,
    ...Object.fromEntries(given.map(([name, value]) => [name, value ?? defaultSettings[name]])),
  }
}

function problemOf(name: SettingName, value: unknown): string | null {
  if (!settingNames.includes(name)) {
    return `there is no setting ${name}: ${elsewhere.get(name) ?? '`ceptra settings show` lists them'}`
  }
  const { accepts, wanted } = settingTable[name]
  return value === null || accepts(value) ? null : `${name} must be ${wanted}`
}

const refusal = (message: string): CeptraError => new CeptraError('ERR_SETTING', message)
