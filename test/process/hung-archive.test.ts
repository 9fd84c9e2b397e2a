/** test/node/hung-backup.test.ts has what a node does beside a backup that hangs. */
import { execFile, execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { promisify } from 'node:util'

import { testNeeding } from '../support/needs.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

const program = fileURLToPath(new URL('fixtures/hung-archive.js', import.meta.url))

const endings = {
  abort: 'ends by itself once its calls are aborted',
  exit: 'can exit',
  worker: 'can terminate the worker that made the calls',
}

for (const [ending, what] of Object.entries(endings)) {
  const title = `a program whose backup directory hangs still reads files, and ${what}`
  testNeeding('named pipes', process.platform !== 'win32', title, async (t) => {
    const place = temporaryDirectory(t)
    execFileSync('mkfifo', [join(place, 'pipe')])

    const { stdout } = await promisify(execFile)(process.execPath, [program, place, ending], {
      timeout: 120_000,
      killSignal: 'SIGKILL',
    })

    t.is(stdout, 'ended\n')
  })
}
