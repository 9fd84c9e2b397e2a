// Builds one target of native/CMakeLists.txt, and runs it with the remaining arguments if it is a test program.
//   node scripts/native-target.mjs clustor_simulation | crash_images [FLAG…] | tamper [FLAG…]

import { existsSync } from 'node:fs'
import path from 'node:path'
import { buildNative, checkedBuild, run } from './toolchain.mjs'

const [target, ...flags] = process.argv.slice(2)
const folder = buildNative({ ...checkedBuild(), targets: [target], quiet: true })
const program = path.join(folder, 'test', target)
if (existsSync(program)) run(program, flags)
