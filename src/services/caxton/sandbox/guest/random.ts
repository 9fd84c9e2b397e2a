let next: () => number

/** Replaces `Math.random`. Recorded turns depend on the sequences, so the generators must not change. */
export const random = (): number => next()

/** @param seed 32 hex digits, or a 32-bit number in decimal as earlier releases derived it from the message id. */
export function reseed(seed: string): void {
  // Most turns draw nothing.
  next = () => {
    next = seed.length === 32 ? sfc32(seed) : mulberry32(Number(seed))
    return next()
  }
}

function sfc32(seed: string): () => number {
  let [a = 0, b = 0, c = 0, counter = 0] = [0, 8, 16, 24].map(
    (start) => parseInt(seed.slice(start, start + 8), 16) | 0,
  )
  const draw = (): number => {
    const sum = (a + b + counter) | 0
    counter = (counter + 1) | 0
    a = b ^ (b >>> 9)
    b = (c + (c << 3)) | 0
    c = (((c << 21) | (c >>> 11)) + sum) | 0
    return sum
  }
  return () => ((draw() >>> 5) * 2 ** 26 + (draw() >>> 6)) / 2 ** 53
}

function mulberry32(seed: number): () => number {
  let state = seed
  return () => {
    state = (state + 0x6d2b79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) / 2 ** 32
  }
}
