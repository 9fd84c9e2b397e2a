import type { InputFile } from 'clustor/service'

const charactersMax = 200_000
/** A line waits so long for others; `tail -f` may never fill a batch. */
const lingerMs = 1_000

/** The lines of a file, joined to texts of at most `countMax` lines. If reading fails, the lines before the failure come first. */
export async function* batchLines(input: InputFile, countMax: number): AsyncGenerator<string> {
  const source = input.lines()
  // The failure becomes a value, because it may come while the caller is sending and nobody waits for it.
  const read = (): Promise<Awaited<ReturnType<typeof source.next>> | { failure: unknown }> =>
    source.next().catch((failure: unknown) => ({ failure }))
  const batch = new Batch()
  try {
    for (let next = read(); ;) {
      const result = await (batch.late === null ? next : Promise.race([next, batch.late]))
      if (result === null) {
        yield batch.take()
        continue
      }
      if ('failure' in result || result.done === true) {
        if (batch.late !== null) yield batch.take()
        if ('failure' in result) throw result.failure
        return
      }
      for (const { text } of result.value) if (batch.add(text, countMax)) yield batch.take()
      next = read()
    }
  } finally {
    input.summarize()
    input.close()
  }
}

class Batch {
  readonly #lines: string[] = []
  #characters = 0
  #timer: NodeJS.Timeout | undefined
  /** Resolves when the first line has waited long enough; null without lines. */
  late: Promise<null> | null = null

  /** @returns whether the batch is full. */
  add(line: string, countMax: number): boolean {
    this.late ??= new Promise((resolve) => {
      this.#timer = setTimeout(resolve, lingerMs, null).unref()
    })
    this.#characters += line.length
    return this.#lines.push(line) >= countMax || this.#characters >= charactersMax
  }

  take(): string {
    clearTimeout(this.#timer)
    this.late = null
    this.#characters = 0
    return this.#lines.splice(0).join('\n')
  }
}
