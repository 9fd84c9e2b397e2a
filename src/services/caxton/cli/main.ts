import { runProgram } from 'clustor/service'
import { describeFailure } from './output.js'
import { createProgram } from './program.js'

runProgram(createProgram(), { describe: describeFailure }).catch((error: unknown) => {
  console.error(error)
  process.exitCode = 1
})
