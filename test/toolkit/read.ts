import { Readable } from 'node:stream'
import type { InputOptions, InputSettings } from '../../src/service.js'
import { InputFile } from '../../src/service.js'

type Content = string | Buffer
type Given = InputOptions & Partial<InputSettings> & { readonly chunkBytes?: number }

/** A file in memory. Malformed records are skipped, and `notes` has what the user would be told. */
export async function open(
  name: string,
  content: Content,
  given: Given = {},
): Promise<{ input: InputFile; notes: string[] }> {
  const bytes = Buffer.from(content)
  const { chunkBytes = bytes.length } = given
  const chunks: Buffer[] = []
  for (let start = 0; start < bytes.length; start += chunkBytes)
    chunks.push(bytes.subarray(start, start + chunkBytes))
  const notes: string[] = []
  const note = (message: string): void => {
    // Progress depends on the speed of the machine.
    if (!message.includes('records read')) notes.push(message)
  }
  const settings = { stream: Readable.from(chunks), note, ...given }
  return { input: await InputFile.open(name, { onError: 'continue', ...given }, settings), notes }
}

export async function all<Item>(groups: AsyncIterable<Item[]>): Promise<Item[]> {
  const items: Item[] = []
  for await (const group of groups) items.push(...group)
  return items
}

/** What `clustor load` stores, each record behind its position. */
export async function stored(
  ...file: Parameters<typeof open>
): Promise<{ records: string[]; notes: string[] }> {
  const { input, notes } = await open(...file)
  const records = await all(input.bytes())
  input.summarize()
  return { records: records.map(({ position, bytes }) => `${position} ${bytes.toString()}`), notes }
}

export async function objects(
  ...file: Parameters<typeof open>
): Promise<{ records: object[]; notes: string[] }> {
  const { input, notes } = await open(...file)
  const records = await all(input.objects(({ fields }) => fields))
  input.summarize()
  return { records, notes }
}
