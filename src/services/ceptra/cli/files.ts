import { createReadStream, existsSync, readFileSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { fileURLToPath } from 'node:url'

/** The folders of this package and of clustor, which bring examples and data. */
const packageFolders = [
  fileURLToPath(new URL('../../', import.meta.url)),
  path.dirname(createRequire(import.meta.url).resolve('clustor/package.json')),
]

/** Finds a file as it was typed; else the example of that name that came with the packages, so that the first five minutes work
 *  in any folder.
 *  @throws when there is neither. */
function findFile(name: string): string {
  const candidates = [name, ...packageFolders.map((folder) => path.join(folder, name))]
  const found = candidates.find((candidate) => existsSync(candidate))
  if (found === undefined) throw new Error(`there is no file ${name}`)
  if (statSync(found).isDirectory()) throw new Error(`${name} is a folder, not a file`)
  return found
}

export const readText = (name: string): string => readFileSync(findFile(name), 'utf8')

/** The lines of a file, or with `-` of standard input, as many at a time as have come: a pipe that pauses is not waited for. Each is
 *  without the white space around it, of which CR and the byte order mark are some. */
export async function* linesOf(name: string): AsyncGenerator<string[]> {
  const input =
    name === '-' ? process.stdin : createReadStream(findFile(name), { highWaterMark: 256 * 1024 })
  let rest = ''
  for await (const chunk of input.setEncoding('utf8') as AsyncIterable<string>) {
    const lines = chunk.split('\n')
    lines[0] = rest + (lines[0] ?? '')
    rest = lines.pop() ?? ''
    yield lines.map((line) => line.trim())
  }
  yield [rest.trim()]
}
