import { isError } from '../../base/errors.js'

const causesMax = 8
/** SQLITE_CONSTRAINT. */
const constraintCode = 19

/** The message of an error of SQLite other than a constraint violation, also if a library has wrapped it. Null for any other. */
export function sqlDefectOf(error: unknown): string | null {
  for (
    let each = error, depth = 0;
    isError(each) && depth < causesMax;
    each = each.cause, depth++
  ) {
    // `node:sqlite` gives the number of the result code, and better-sqlite3 its name.
    const { code, errcode } = each as { code?: unknown; errcode?: unknown }
    if (typeof errcode === 'number')
      return (errcode & 0xff) === constraintCode ? null : each.message
    const name = String(code)
    if (/^SQLITE_[A-Z]/.test(name))
      return name.startsWith('SQLITE_CONSTRAINT') ? null : each.message
  }
  return null
}
