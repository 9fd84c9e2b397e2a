// Reads the examples of the main exports from the files and pages that tests run.

import { readFileSync } from 'node:fs'
import path from 'node:path'
import { packageRoot } from '../steps.mjs'

/** @typedef {{ source: string, code: string }} Example */

/**
 * @param {string} name The export that the example is for.
 * @param {string} source A file, or `page#heading` for the first block of JavaScript below that heading.
 * @returns {Example}
 */
export function readExample(name, source) {
  const [file, anchor] = source.split('#')
  const text = readFileSync(path.join(packageRoot, file), 'utf8')
  if (anchor === undefined) return { source, code: text.trim() }
  const section = text.split(/^#+ /m).find((each) => anchorOf(each.split('\n')[0]) === anchor)
  const code = /^```js\n([^]*?)^```/m.exec(section ?? '')?.[1]
  if (code === undefined) throw new Error(`${source} has no example for ${name}`)
  return { source, code: code.trim() }
}

const anchorOf = (heading) =>
  heading
    .toLowerCase()
    .replace(/[^\w -]/g, '')
    .replaceAll(' ', '-')
