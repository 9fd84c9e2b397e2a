export type Method = (this: object, ...values: unknown[]) => unknown

/** Replaces a method, if the object has it. */
export function wrap(
  object: object,
  name: PropertyKey,
  around: (method: Method, self: object, values: unknown[]) => unknown,
): void {
  const method = Reflect.get(object, name) as Method | undefined
  if (method === undefined) return
  const wrapper: Method = function (...values) {
    return around(method, this, values)
  }
  Object.defineProperty(wrapper, 'name', { value: method.name })
  Object.defineProperty(object, name, { value: wrapper, writable: true, configurable: true })
}
