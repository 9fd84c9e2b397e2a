import { existsSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import { fileURLToPath } from 'node:url'
import { InputFile } from 'clustor/service'
import { note } from './describe.js'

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

/** A file of events, or with `-` standard input. */
export const findEvents = (name: string): string => (name === '-' ? name : findFile(name))

/** The text of a bundle. */
export async function readText(name: string): Promise<string> {
  const file = await InputFile.open(findFile(name), {}, { note })
  return file.text('not valid UTF-8; save the file as UTF-8')
}
