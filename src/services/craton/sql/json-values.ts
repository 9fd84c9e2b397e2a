// PostgreSQL's text for a value, as JSON, and JSON as the text of a parameter. No value passes through a JavaScript number or date.

/** A row of `pg_type`. */
export interface SqlType {
  readonly name: string
  /** For an array, the name of its elements' type. */
  readonly element: string | null
}

const numberTypes = new Set(['int2', 'int4', 'oid', 'float4', 'float8'])
const utcTime = /^(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)(?:\.(\d+))?\+00$/

/** Booleans, arrays, JSON and the numbers that a double holds have their JSON form. Everything else is a string. */
export function toJson(text: string | null, { name, element }: SqlType): string {
  if (text === null) return 'null'
  if (element !== null && text.startsWith('{'))
    return arrayToJson(text, { name: element, element: null })
  if (name === 'json' || name === 'jsonb') return text
  if (name === 'bool') return String(text === 't')
  if (numberTypes.has(name) && Number.isFinite(Number(text))) return text
  if (name === 'int8' && Number.isSafeInteger(Number(text))) return text
  const [, day, clock = '', fraction = ''] =
    (name === 'timestamptz' ? utcTime.exec(text) : null) ?? []
  return JSON.stringify(day === undefined ? text : `${day}T${clock}.${fraction.padEnd(3, '0')}Z`)
}

function arrayToJson(text: string, type: SqlType): string {
  return text.replace(/[{}]|"(?:[^"\\]+|\\[^])*"|[^{},]+/g, (part) => {
    if (part === '{' || part === '}') return part === '{' ? '[' : ']'
    if (part.startsWith('"')) return toJson(part.slice(1, -1).replace(/\\([^])/g, '$1'), type)
    return toJson(part === 'NULL' ? null : part, type)
  })
}

/** @param isArray whether the parameter's type is an array; otherwise a list is JSON. */
export function toParameter(value: unknown, isArray: boolean): string | null {
  if (value === null || typeof value === 'string') return value
  if (typeof value === 'bigint') return String(value)
  if (!isArray || !Array.isArray(value)) return JSON.stringify(value)
  const elements = value.map((each: unknown) => {
    const text = toParameter(each, true)
    return text === null || Array.isArray(each)
      ? (text ?? 'NULL')
      : `"${text.replace(/["\\]/g, '\\$&')}"`
  })
  return `{${elements.join()}}`
}
