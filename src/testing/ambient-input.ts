/** Detects reads of the clock and of `Math.random`. Replicas in one process run within the same millisecond, so comparing them would
 *  miss most of these. */

/** Absent in runtimes without `Temporal`. */
const temporal = Reflect.get(globalThis, 'Temporal') as { Now: object } | undefined

/** Runs a synchronous function, and names the first such call that it made. */
export function watchAmbientInput<Value>(run: () => Value): { value: Value; used: string | null } {
  const { Date: RealDate } = globalThis
  const { random } = Math
  let used: string | null = null
  const noting = <Result>(name: string, result: Result): Result => {
    used ??= name
    return result
  }
  const now = (): number => noting('Date.now()', RealDate.now())
  Math.random = () => noting('Math.random()', random())
  globalThis.Date = new Proxy(RealDate, {
    apply: () => noting('Date()', RealDate()),
    construct: (target, given, derived): object => {
      const date = Reflect.construct(target, given, derived) as Date
      return given.length === 0 ? noting('new Date()', date) : date
    },
    get: (target, key): unknown => (key === 'now' ? now : Reflect.get(target, key)),
  })
  const realNow = temporal?.Now ?? {}
  if (temporal !== undefined) {
    temporal.Now = new Proxy(realNow, {
      get: (target, key): unknown =>
        noting(`Temporal.Now.${String(key)}()`, Reflect.get(target, key)),
    })
  }
  try {
    const value = run()
    return { value, used }
  } finally {
    globalThis.Date = RealDate
    Math.random = random
    if (temporal !== undefined) temporal.Now = realNow
  }
}

/** @throws when the function reads the clock or `Math.random`. */
export function withoutAmbientInput<Value>(run: () => Value): Value {
  const { value, used } = watchAmbientInput(run)
  if (used === null) return value
  throw new Error(`it calls ${used}; a command gets now, random and uuid in its third parameter`)
}
