/** Separates the statements that apply a migration from those that undo it. */
import { conventions } from './conventions.js'
import type { Doubt, Migration } from './migration.js'
import { mayLoseData } from './tool-rules.js'

type Direction = 'up' | 'down'

/** Comments, quoted text, words and other characters. A heading counts only as a comment on a line of its own. */
const piecePattern =
  /^[^\S\n]*(?:--(?<line>[^\n]*)|\/\*(?<block>[^\n*]*)\*\/[^\S\n]*$)|--[^\n]*|\/\*[^]*?\*\/|(?<code>'[^']*'|"[^"]*"|`[^`]*`|\[[^\]]*\]|\w+|\S)/gm
const plainHeading = /^(?:migrat(?:e|ion)[\s:]+)?(up|down)(?:\s+migrations?)?$/i
/** A comment that may be the heading of a down section, or only a remark. */
const doubtfulHeading =
  /^(?:(?:rollback|undo|revert|downgrade)(?:\s+(?:migration|script|sql))?$|down\s+migration\b|down\s*[:(])/i

/** @returns the text with its down sections blanked, so that line numbers stay; and a doubt if its sections are unclear. */
export function upSectionsOf(text: string): Pick<Migration, 'sql' | 'doubt' | 'sectionsOf'> {
  let sql = ''
  let section = { direction: 'up' as Direction, start: 0 }
  let hasUpHeading = false
  let lastCode: string | undefined
  /** A heading that makes the migration unclear if a statement follows it. */
  let unclearHeading: string | undefined
  let doubt: Doubt | undefined
  let sectionsOf: string | undefined
  const endSection = (end: number): void => {
    const part = text.slice(section.start, end)
    sql += section.direction === 'up' ? part : part.replace(/[^\n]+/g, '')
  }
  for (const { 0: piece, groups = {}, index } of text.matchAll(piecePattern)) {
    const { line, block, code } = groups
    if (code !== undefined && unclearHeading !== undefined)
      doubt ??= possibleUndo(unclearHeading, text.slice(index))
    lastCode = code ?? lastCode
    const heading = (line ?? block)
      ?.replace(/^[\s=#*-]+/, '')
      .slice(0, 200)
      .replace(/[\s=#*:-]+$/, '')
    if (heading === undefined) continue
    if (/^\+goose\s+ENVSUB\s+ON/i.test(heading) && section.direction === 'up')
      doubt ??= substitution
    sectionsOf ??= conventions.find(({ sections }) => sections?.up.test(heading) === true)?.tool
    const plain = plainHeading.exec(heading)?.[1]?.toLowerCase() as Direction | undefined
    const isAfterStatement = lastCode === ';'
    const isPlainHeading: boolean =
      isAfterStatement || (plain === 'up' ? lastCode === undefined : hasUpHeading)
    const direction: Direction | undefined =
      toolDirectionOf(heading) ?? (isPlainHeading ? plain : undefined)
    if (direction !== undefined) {
      endSection(index)
      section = { direction, start: index }
      hasUpHeading ||= direction === 'up'
      unclearHeading = undefined
    } else if (
      section.direction === 'up' &&
      (plain === 'down' || (isAfterStatement && doubtfulHeading.test(heading)))
    ) {
      unclearHeading = piece.trim()
    }
  }
  endSection(text.length)
  return { sql, doubt, sectionsOf }
}

const substitution: Doubt = {
  text: 'asks for environment variables, which are not substituted because they differ between nodes; write their values into the file',
  refusedIn: 'used',
}

const possibleUndo = (heading: string, rest: string): Doubt => ({
  text: `has statements after the comment "${heading}", which may undo it; begin a down section with "-- migrate:down", or reword the comment`,
  refusedIn: mayLoseData(rest) ? 'used' : 'imported',
})

const toolDirectionOf = (heading: string): Direction | undefined =>
  (['up', 'down'] as const).find((direction) =>
    conventions.some(({ sections }) => sections?.[direction].test(heading) === true),
  )
