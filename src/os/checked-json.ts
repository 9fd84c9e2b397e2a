/** JSON files with a checksum (docs/reference/data-directory.md). Versions that do not know the field ignore it. */
import { createHash } from 'node:crypto'

/** The text of a file with these fields and their checksum. */
export function toCheckedJson(content: object, indent = 2): string {
  const text = JSON.stringify(content)
  const checksum = checksumOf(text)
  // The files without indentation are the large ones, so their text is made once.
  if (indent === 0 && text !== '{}') return text.slice(0, -1) + endingOf(checksum)
  return `${JSON.stringify({ ...content, checksum }, null, indent)}\n`
}

/** The fields of a file, without the checksum. A file of an older version has none, and is taken as it is.
 *  @throws Error if the text is not a JSON object, or does not match its checksum. */
export function parseCheckedJson(text: string): Readonly<Record<string, unknown>> {
  const value: unknown = JSON.parse(text)
  if (typeof value !== 'object' || value === null) throw new Error('not a JSON object')
  const { checksum, ...content } = value as Record<string, unknown>
  if (checksum === undefined || matchesAsWritten(text)) return content
  if (checksum !== checksumOf(JSON.stringify(content))) throw new Error('wrong checksum')
  return content
}

/** A file without indentation contains the very text that was hashed, so that need not be made again. */
function matchesAsWritten(text: string): boolean {
  const fields = text.slice(0, -endingLength)
  return text.slice(-endingLength) === endingOf(checksumOf(`${fields}}`))
}

const endingOf = (checksum: string): string => `,"checksum":"${checksum}"}\n`

const checksumOf = (text: string): string =>
  createHash('sha256').update(text).digest('hex').slice(0, 16)

const endingLength = endingOf(checksumOf('')).length
