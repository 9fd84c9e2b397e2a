#!/usr/bin/env node
import { CommandContext } from './context.js'
import { run } from './run.js'

/** Words that run or list the benchmarks. Every other command starts sooner without their code. */
const benchWords = new Set(['bench', 'completion', 'shell', 'help', '--help', '-h'])

const words = process.argv.slice(2)
const needsBench = words.length === 0 || words.some((word) => benchWords.has(word))
const plugins = needsBench ? [(await import('../../bench/command.js')).addBench] : []
process.exitCode = await run(words, CommandContext.of(process), plugins)
