import { CeptraError } from '../errors.js'

/** What JSON is expected: a type, a list of one shape, or an object with all of these fields. */
export type Shape = 'string' | 'number' | 'boolean' | [Shape] | { readonly [field: string]: Shape }

/** A number is a whole one from 0. @param name what the value is to people. @throws ERR_PAYLOAD_INVALID naming the field. */
export function assertShape(value: unknown, shape: Shape, name: string): void {
  const refuse = (wanted: string): never => {
    const found = value === undefined ? 'missing' : JSON.stringify(value)
    throw new CeptraError('ERR_PAYLOAD_INVALID', `${name} must be ${wanted}; it is ${found}`)
  }
  if (typeof shape === 'string') {
    if (typeof value !== shape) refuse(`a ${shape}`)
    if (typeof value === 'number' && !(Number.isSafeInteger(value) && value >= 0))
      refuse('a whole number')
  } else if (Array.isArray(shape)) {
    const items: unknown[] = Array.isArray(value) ? value : refuse('a list')
    for (const [position, item] of items.entries())
      assertShape(item, shape[0], `${name}[${position}]`)
  } else {
    if (typeof value !== 'object' || value === null) refuse('an object')
    for (const [field, inner] of Object.entries(shape)) {
      assertShape((value as Record<string, unknown>)[field], inner, `${name}.${field}`)
    }
  }
}
