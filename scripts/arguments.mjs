// Reads the command line of a script whose leading comment is its usage.

import { readFileSync } from 'node:fs'
import { parseArgs } from 'node:util'

/**
 * Prints the usage and exits for `--help`, and for an unknown or incomplete flag.
 * @template {NonNullable<import('node:util').ParseArgsConfig['options']>} Options
 * @param {string} scriptUrl
 * @param {Options} options
 */
export function readArguments(scriptUrl, options) {
  const [comment = ''] = readFileSync(new URL(scriptUrl), 'utf8').split('\n\n')
  const usage = comment.replaceAll(/^\/\/ /gm, '')
  if (process.argv.includes('--help')) {
    console.log(usage)
    process.exit(0)
  }
  try {
    return parseArgs({ options, allowPositionals: true })
  } catch (error) {
    console.error(`clustor: ${error.message.split('. ')[0]}\n\n${usage}`)
    process.exit(2)
  }
}
