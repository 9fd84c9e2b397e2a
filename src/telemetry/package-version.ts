import { readFileSync } from 'node:fs'
import path from 'node:path'
import { packageRoot } from '../native/package-files.js'

/** The version of clustor that runs; `unknown` in a bundle without the package beside it. */
export const packageVersion = packageRoot === null ? 'unknown' : readVersion(packageRoot)

function readVersion(folder: string): string {
  const text = readFileSync(path.join(folder, 'package.json'), 'utf8')
  return (JSON.parse(text) as { readonly version: string }).version
}
