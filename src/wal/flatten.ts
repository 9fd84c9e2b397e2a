type Items<Item> = Generator<Item, void, undefined>

/** Yields the items of each batch in turn.
 *
 *  The result is an ordinary async generator with a shortcut: it is resumed only once for each batch, because resuming it for each item
 *  costs more than reading a small entry. Calls that overlap go through the generator, which answers them in order. */
export function flatten<Batch, Item>(
  batches: AsyncIterable<Batch>,
  itemsOf: (batch: Batch) => Items<Item>,
): AsyncGenerator<Item, void, undefined> {
  const state: FlattenState<Item> = { items: null, pendingCount: 0 }
  const generator = generate(batches, itemsOf, state)
  const settled = (): void => {
    state.pendingCount -= 1
  }
  const counted = <Result>(call: Promise<Result>): Promise<Result> => {
    state.pendingCount += 1
    return call.finally(settled)
  }
  const next = generator.next.bind(generator)
  const finish = generator.return.bind(generator)
  const fail = generator.throw.bind(generator)
  generator.next = () => {
    const result = state.pendingCount === 0 ? state.items?.next() : undefined
    return result?.done === false ? Promise.resolve(result) : counted(next())
  }
  generator.return = (value) => counted(finish(value))
  generator.throw = (error) => counted(fail(error))
  return generator
}

interface FlattenState<Item> {
  /** What is left of the current batch. */
  items: Items<Item> | null
  /** Calls of the generator that have not settled. */
  pendingCount: number
}

async function* generate<Batch, Item>(
  batches: AsyncIterable<Batch>,
  itemsOf: (batch: Batch) => Items<Item>,
  state: FlattenState<Item>,
): AsyncGenerator<Item, void, undefined> {
  for await (const batch of batches) {
    state.items = itemsOf(batch)
    for (const item of state.items) yield item
  }
}
