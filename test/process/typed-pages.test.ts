import { spawn, spawnSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import test from 'ava'

import { ended } from '../cluster/command.js'
import { packageRoot, projectFiles, readProjectFile } from '../house/project.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

// Every `sh` block of these pages is run as it stands; test/docs/typed has what happens between the blocks.
const pages = ['README.md', ...projectFiles(['docs/guide', 'docs/reference'], ['.md'])]
const scripts = path.join(packageRoot, 'test', 'docs', 'typed')
const isolation = ['--map-root-user', '--net', '--pid', '--mount-proc', '--kill-child']
const canIsolate = spawnSync('unshare', [...isolation, 'ip', 'link']).status === 0
const withNamespaces = canIsolate ? test : test.skip
const limit = { timeout: 5 * 60_000, killSignal: 'SIGKILL' } as const

for (const page of pages) {
  const blocks = [...readProjectFile(page).matchAll(/^```sh\n([\s\S]*?)^```/gm)]
  const title = `what ${page} says to type works`
  if (blocks.length === 0) continue
  withNamespaces(
    canIsolate ? title : `${title} (needs user namespaces and iproute2)`,
    async (t) => {
      const cwd = temporaryDirectory(t)
      mkdirSync(path.join(cwd, 'blocks'))
      for (const [at, [, text = '']] of blocks.entries()) {
        writeFileSync(path.join(cwd, 'blocks', String(at).padStart(2, '0')), text)
      }
      const files = ['prelude', path.basename(page, '.md')].map((name) =>
        path.join(scripts, `${name}.sh`),
      )
      const env = { PATH: process.env['PATH'], ROOT: packageRoot }

      const { code, stdout, stderr } = await ended(
        spawn('unshare', [...isolation, 'bash', ...files], { cwd, env, ...limit }),
      )

      for (const [line] of stdout.matchAll(/^not typed: .*/gm)) t.log(line)
      t.is(code, 0, `${stdout.slice(-1_500)}\n${stderr.slice(-1_500)}`)
    },
  )
}
