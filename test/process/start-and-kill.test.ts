// The one process test of `npm test`.
import { clustor } from './lifecycle/programs.js'
import { testStartAndKill } from './lifecycle/start-and-kill.js'

testStartAndKill(clustor)
