import { caxton, ceptra, craton } from './lifecycle/programs.js'
import { testStartAndKill } from './lifecycle/start-and-kill.js'

for (const program of [craton, ceptra, caxton]) testStartAndKill(program)
