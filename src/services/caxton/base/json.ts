/** Every replica serializes contents recursively, so a deeper one could overflow the stacks of all nodes at the same entry. */
export const depthMax = 100

export function isTooDeep(value: unknown, levelsLeft = depthMax): boolean {
  if (typeof value !== 'object' || value === null) return false
  return levelsLeft === 0 || Object.values(value).some((inner) => isTooDeep(inner, levelsLeft - 1))
}

export const isRecord = (value: unknown): value is Readonly<Record<string, unknown>> =>
  typeof value === 'object' && value !== null && !Array.isArray(value)

export const isText = (value: unknown): value is string => typeof value === 'string'

export const idCharactersMax = 128

/** Whether a value can name an agent, a message or a conversation. */
export const isId = (value: unknown): value is string =>
  isText(value) && value !== '' && value.length <= idCharactersMax

export const isListOf = (value: unknown, fits: (item: unknown) => boolean): boolean =>
  Array.isArray(value) && value.every(fits)

const valueBytes = 16

/** Estimates the memory of a JSON value without serializing it. Every replica gets the same number, also after a snapshot. */
export function weightOf(value: unknown): number {
  if (typeof value === 'string') return valueBytes + value.length
  if (value === undefined) return 0
  let bytes = valueBytes
  if (Array.isArray(value)) {
    for (const item of value) bytes += weightOf(item)
  } else if (isRecord(value)) {
    for (const key in value)
      if (value[key] !== undefined) bytes += key.length + weightOf(value[key])
  }
  return bytes
}
