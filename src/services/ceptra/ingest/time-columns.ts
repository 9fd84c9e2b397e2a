import type { ObjectRecord } from 'clustor/service'
import { quote, RecordError } from 'clustor/service'

/** For a time in several fields, such as `--time Date,Time`: a copy of the record that has their joined text under that name.
 *  Any other record is returned as it is. @throws RecordError if one of the fields is missing. */
export function withJoinedTime(
  record: ObjectRecord,
  name: string | false | undefined,
): ObjectRecord {
  if (typeof name !== 'string' || !name.includes(',') || valueOf(record, name) !== undefined)
    return record
  const parts = name.split(',').map((part) => {
    const value = valueOf(record, part.trim())
    if (typeof value === 'string' || typeof value === 'number') return String(value).trim()
    throw new RecordError(`field ${quote(part.trim())} is missing (--time)`)
  })
  const text = parts.join(' ').replace(/^(\d{8}) (\d{6})/, '$1T$2')
  return { ...record, fields: { [name]: text } }
}

/** A CSV column matches in any case. */
function valueOf({ fields, original }: ObjectRecord, name: string): unknown {
  if (Object.hasOwn(fields, name)) return fields[name]
  if (original !== null) return undefined
  return Object.entries(fields).find(([key]) => key.toLowerCase() === name.toLowerCase())?.[1]
}
