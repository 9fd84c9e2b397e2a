import { existsSync } from 'node:fs'
import path from 'node:path'
import { fileURLToPath, pathToFileURL } from 'node:url'

import type { Client, ClientOptions } from '../../src/client.js'

/** The command and the client library under test. */
export interface Build {
  /** The program and first argument that run `clustor`. */
  readonly command: readonly string[]
  readonly connect: (options: ClientOptions) => Promise<Client>
}

const ownRoot = fileURLToPath(new URL('../../..', import.meta.url))

/** @param root a built checkout; by default this one. @throws if it has not been built. */
export async function loadBuild(root = ownRoot): Promise<Build> {
  const main = path.resolve(root, 'dist/src/cli/main.js')
  if (!existsSync(main)) throw new Error(`${root} is not a built checkout: ${main} is missing`)
  const url = pathToFileURL(path.resolve(root, 'dist/src/client.js'))
  const library = (await import(url.href)) as { Client: typeof Client }
  return {
    command: [process.execPath, main],
    connect: (options) => library.Client.connect(options),
  }
}
