import { createInterface } from 'node:readline'

const charactersMax = 200_000
/** A line waits so long for others; `tail -f` may never fill a batch. */
const lingerMs = 1_000

/** The lines of a stream, joined to texts of at most `countMax` lines. */
export async function* batchLines(
  input: NodeJS.ReadableStream,
  countMax: number,
): AsyncGenerator<string> {
  const reader = createInterface({ input, crlfDelay: Infinity })
  const source = reader[Symbol.asyncIterator]()
  try {
    for (let next = source.next(); (await next).done !== true;) {
      const late = new Promise<null>((resolve) => setTimeout(resolve, lingerMs, null).unref())
      const lines: string[] = []
      for (
        let characters = 0;
        lines.length < countMax && characters < charactersMax;
        next = source.next()
      ) {
        const line = await Promise.race([next, late])
        if (line === null || line.done === true) break
        lines.push(line.value)
        characters += line.value.length
      }
      yield lines.join('\n')
    }
  } finally {
    reader.close()
  }
}
