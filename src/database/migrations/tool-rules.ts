/** Decides how a folder's own tool would treat a migration: whether it runs it, with which foreign keys, and with which text. */
import { newestRules } from '../../machine/storage/rules.js'
import { pragmaOf, statementsOf, wordsOf } from '../../sqlite/driver/sql-statements.js'
import { conventions, numberedName } from './conventions.js'
import type { Convention } from './conventions.js'
import type { Doubt, Migration, MigrationSet } from './migration.js'

/** The words of a statement that changes or removes what is already there. */
const losingWords =
  /^(DROP (?!(VIEW|TRIGGER|INDEX) IF )|DELETE |UPDATE |REPLACE |INSERT OR REPLACE |(INSERT|WITH) .*\b(UPDATE|DELETE|REPLACE INTO)\b|ALTER .* (DROP|RENAME) )/
const onValues = ['ON', '1', 'YES', 'TRUE']

export const mayLoseData = (sql: string): boolean =>
  [...statementsOf(sql, newestRules)].some((each) => losingWords.test(wordsOf(each)))

/** The tool that a marker file or a section heading shows, which is certain. */
export const markedTool = ({ migrations, marked }: MigrationSet): string | undefined =>
  marked ?? migrations.find(({ sectionsOf }) => sectionsOf !== undefined)?.sectionsOf

export class ToolRules {
  readonly #tool: Convention | undefined
  readonly #journal: string | undefined
  /** Undefined if no file has such a name, because the tool was then set up with other names. */
  readonly #runs: RegExp | undefined

  /** @param importedTool the tool whose history table an imported database has. */
  constructor(set: MigrationSet, importedTool: string | undefined) {
    const hasFile = (pattern: RegExp | undefined): boolean =>
      set.migrations.some(({ file }) => pattern?.test(file) === true)
    const name = markedTool(set) ?? importedTool
    this.#tool =
      conventions.find(({ tool }) => tool === name) ??
      conventions.find(({ names }) => hasFile(names))
    this.#journal = set.journal
    this.#runs = hasFile(this.#tool?.runs) ? this.#tool?.runs : undefined
  }

  /** Whether the tool would never run the file. */
  ignores({ file, isListed }: Migration): boolean {
    return !isListed && (this.#journal !== undefined || this.#runs?.test(file) === false)
  }

  doubtsAbout(migration: Migration): Doubt[] {
    if (migration.isConfirmed) return []
    const isForeign = migration.text !== null && this.ignores(migration)
    return [
      migration.doubt,
      isForeign ? this.#foreignFile(migration) : undefined,
      this.#placeholder(migration),
    ].filter((doubt) => doubt !== undefined)
  }

  /** Outside its transaction a migration can turn the keys on. It has one setting here, which must not delete more than the tool's. */
  hasKeysOff(migration: Migration): boolean {
    const { keysOff = false, outsideTransaction } = this.#tool ?? {}
    if (!keysOff || this.ignores(migration)) return false
    const { sql, settings = '' } = migration
    if (outsideTransaction?.test(`${sql}\n${settings}`) !== true) return true
    let areOn = false
    for (const statement of statementsOf(sql, newestRules)) {
      const { name, value = '' } = pragmaOf(statement) ?? {}
      if (name === 'FOREIGN_KEYS' && value !== '') areOn = onValues.includes(value)
      else if (!areOn && losingWords.test(wordsOf(statement))) return true
    }
    return !areOn
  }

  #foreignFile({ file, sql }: Migration): Doubt {
    const reason =
      this.#journal === undefined
        ? `is not named like a migration of ${String(this.#tool?.tool)}`
        : `is not listed in ${this.#journal}`
    if (numberedName.test(file))
      return { text: `${reason}, but runs because it is numbered; delete it if it is abandoned` }
    // Databases with data have always run such a file in the folder of a tool without a marker.
    const guardsData = this.#tool?.marker !== undefined && mayLoseData(sql)
    return {
      text: `${reason}; move it out of the folder`,
      refusedIn: guardsData ? 'used' : 'imported',
    }
  }

  #placeholder({ sql }: Migration): Doubt | undefined {
    if (this.#tool?.hasPlaceholders !== true || !sql.includes('${')) return undefined
    const code = sql.replace(/('[^']*'|"[^"]*")|--.*|\/\*[^]*?\*\//g, '$1')
    const found = /\$\{[^}\n]{1,100}\}/.exec(code)?.[0]
    if (found === undefined) return undefined
    return {
      text: `has the placeholder ${found}, which ${this.#tool.tool} replaces and clustor does not; write its value into the file`,
      refusedIn: 'imported',
    }
  }
}
