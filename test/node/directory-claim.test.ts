import { spawnSync } from 'node:child_process'
import { mkdirSync, realpathSync, symlinkSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import path from 'node:path'
import test from 'ava'

import { claimDirectory, localSocketOf } from '../../src/node/serve/directory-claim.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test("modules behind a symbolic link resolve as before once a killed node's socket is replaced", async (t) => {
  const directory = realpathSync(temporaryDirectory(t))
  const inside = (name: string) => path.join(directory, name)
  const load = createRequire(import.meta.url)
  mkdirSync(inside('real'))
  symlinkSync('real', inside('link'))
  for (const name of ['before', 'after']) writeFileSync(inside(`real/${name}.cjs`), '')
  load.resolve(inside('link/before.cjs'))
  const listenAndDie = `net.createServer().listen(process.argv[1], () => process.kill(process.pid, 'SIGKILL'))`
  const killed = spawnSync(process.execPath, ['-e', listenAndDie, localSocketOf(directory)])
  t.is(killed.signal, 'SIGKILL')

  const { listener } = await claimDirectory(directory)
  const resolved = load.resolve(inside('link/after.cjs'))
  listener?.close()

  t.truthy(listener)
  t.is(resolved, inside('real/after.cjs'))
})
