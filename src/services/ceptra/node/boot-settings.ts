import { readFile } from 'node:fs/promises'
import path from 'node:path'
import { replaceFile } from 'clustor/service'
import type { SettingName, SettingValues } from '../engine/settings.js'
import { defaultSettings, differences, patched } from '../engine/settings.js'
import { CeptraError, hasCode, messageOf } from '../errors.js'
import type { Partitions } from '../partition/partitions.js'

/** Settings that a node needs before it opens the log which holds them. It keeps a copy in `settings.json`. */
export class BootSettings {
  /** Those that this node started with. */
  readonly values: SettingValues
  readonly #file: string
  #stored: SettingValues

  /** @throws ERR_SETTING for a copy that cannot be read: with the defaults, a log that is to be kept might be cut. */
  static async read(dataDir: string): Promise<BootSettings> {
    const file = path.join(dataDir, 'settings.json')
    try {
      return new BootSettings(
        file,
        patched(defaultSettings, JSON.parse(await readFile(file, 'utf8'))),
      )
    } catch (cause) {
      if (hasCode(cause, 'ENOENT')) return new BootSettings(file, defaultSettings)
      const message = `${file} cannot be read (${messageOf(cause)}): copy it from another node, or remove it to start with the defaults`
      throw new CeptraError('ERR_SETTING', message, { cause })
    }
  }

  private constructor(file: string, values: SettingValues) {
    this.#file = file
    this.values = values
    this.#stored = values
  }

  /** What a restart would change. */
  get pending(): SettingName[] {
    return differences(this.values, this.#stored, 'Restart')
  }

  /** Brings the copy up to date. One call at a time. */
  async follow(partitions: Partitions): Promise<void> {
    if (differences(this.#stored, partitions.settings, 'Restart').length === 0) return
    // A replica that still replays its log shows settings of the past.
    await partitions.get('p0').catchUp()
    const { settings } = partitions
    await replaceFile(this.#file, JSON.stringify(settings, null, 2), 0o644)
    this.#stored = settings
  }
}
