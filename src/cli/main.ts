#!/usr/bin/env node
import { isatty } from 'node:tty'
import type * as Context from './context.js'
import type * as Run from './run.js'

/** Words that run or list the benchmarks. Every other command starts sooner without their code. */
const benchWords = new Set(['bench', 'completion', 'shell', 'help', '--help', '-h'])

const words = process.argv.slice(2)
// A service manager may ask for a reload while the node is still loading, which must not end it.
const isService = words[0] === 'start' && !isatty(0)
const ignore = (): void => undefined
if (isService) process.on('SIGHUP', ignore)

const needsBench = words.length === 0 || words.some((word) => benchWords.has(word))
// The benchmarks import the engine's single modules, and must share its classes with the rest of the command.
const folder = needsBench ? '.' : '../../lib/cli'
const [{ CommandContext }, { run }] = (await Promise.all([
  import(`${folder}/context.js`),
  import(`${folder}/run.js`),
])) as [typeof Context, typeof Run]
const plugins = needsBench ? [(await import('../../bench/command.js')).addBench] : []
const context = CommandContext.of(process)
if (isService) context.onHangUp(ignore)
process.exitCode = await run(words, context, plugins)
