import { readFile } from 'node:fs/promises'
import { Readable } from 'node:stream'
import { InputFile } from 'clustor/service'

interface ReadOptions {
  readonly encoding?: string | undefined
  /** Whether a migration of this name was applied before. */
  readonly isApplied: () => Promise<boolean>
  readonly warn: (message: string) => void
}

/** Reads the SQL of a migration. Bytes that are not UTF-8 get only a warning where they cannot change a table: in comments, and in
 *  a migration that is not run again. @throws ERR_MALFORMED_LINE naming the line and the remedy. */
export async function readMigration(
  name: string,
  { encoding, isApplied, warn }: ReadOptions,
): Promise<string> {
  const bytes = await readFile(name)
  const file = await InputFile.open(name, encoding === undefined ? {} : { encoding }, {
    note: warn,
    stream: Readable.from([bytes]),
  })
  try {
    return await file.text()
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    if (code !== 'ERR_MALFORMED_LINE' || encoding !== undefined) throw error
    const sql = new TextDecoder().decode(bytes)
    // UTF-16 without a byte order mark has zeros, and may have nothing undecodable.
    if (sql.includes('\0')) throw error
    if (await isHarmless(sql)) warn(`${message}; only comments are affected`)
    else if (await isApplied())
      warn(
        `${message}; it was applied with U+FFFD in place of such bytes, so correct its rules and rows in a new migration`,
      )
    else throw error
    return sql
  }
}

/** The parser is loaded only here, because it would slow the start of every command. */
async function isHarmless(sql: string): Promise<boolean> {
  const { loadParser } = await import('../../sql/statements.js')
  const { hasUndecodedCode } = await import('../../sql/migration-text.js')
  await loadParser()
  try {
    return !hasUndecodedCode(sql)
  } catch {
    // The wrong encoding may be what has broken the syntax.
    return false
  }
}
