import { defineMachine, memory } from 'clustor'

/** Every replica applies the same movements in the same order, so nobody can sell the last piece twice. */
export const stock = defineMachine({
  storage: memory(),
  initial: () => new Map<string, number>(),
  commands: {
    /** Pieces come in, or leave when `pieces` is negative. */
    move(items, { item, pieces }: { item: string; pieces: number }) {
      const before = items.get(item) ?? 0
      if (before + pieces < 0) return { done: false, pieces: before }
      items.set(item, before + pieces)
      return { done: true, pieces: before + pieces }
    },
  },
  queries: {
    all: (items) => Object.fromEntries(items),
    pieces: (items, item: string) => items.get(item) ?? 0,
  },
})
