import { spawn, spawnSync } from 'node:child_process'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import type { ExecutionContext } from 'ava'
import { ended } from '../cluster/command.js'
import type { Ended } from '../cluster/command.js'
import { packageRoot } from '../house/project.js'
import { findProgram } from '../support/find-program.js'
import { temporaryDirectory } from '../support/temporary-directory.js'
import type { Block } from './blocks.js'

const unshare = ['unshare', '--map-root-user', '--net', '--pid', '--mount-proc', '--kill-child']

export const asUser = {
  command: unshare,
  needs: 'user namespaces and iproute2',
  isPossible: spawnSync('env', [...unshare, 'ip', 'link']).status === 0,
}

export const asRoot = {
  command: ['bash', path.join(packageRoot, 'scripts/release/private-system.sh'), 'system'],
  needs: 'root, iproute2, systemd, promtool, HAProxy',
  isPossible:
    asUser.isPossible &&
    process.getuid?.() === 0 &&
    ['systemctl', 'promtool', 'haproxy'].every((name) => findProgram(name) !== null),
}

interface Typing {
  /** The name of a file in test/docs/typed, which does what happens between the blocks. */
  readonly script: string
  readonly blocks: readonly Block[]
  readonly isolation: typeof asUser
  readonly timeoutMs?: number
  /** The folder in which the shell starts; by default an empty one. */
  readonly cwd?: string
}

/** Types blocks into a shell.
 *  @returns also a report that explains a failure. */
export async function type(
  t: ExecutionContext,
  { script, blocks, isolation, timeoutMs = 5 * 60_000, cwd = temporaryDirectory(t) }: Typing,
): Promise<Ended & { report: string }> {
  mkdirSync(path.join(cwd, 'blocks'))
  for (const [at, { language, text }] of blocks.entries()) {
    writeFileSync(path.join(cwd, 'blocks', `${String(at).padStart(2, '0')}.${language}`), text)
  }
  const files = ['prelude', script].map((name) =>
    path.join(packageRoot, 'test/docs/typed', `${name}.sh`),
  )
  // `node` in a block is the Node.js that runs the test.
  const searched = [path.dirname(process.execPath), process.env['PATH']]
  const env = { PATH: searched.join(path.delimiter), ROOT: packageRoot }
  const options = { cwd, env, timeout: timeoutMs, killSignal: 'SIGKILL' } as const
  const end = await ended(spawn('env', [...isolation.command, 'bash', ...files], options))
  const typed = readFileSync(path.join(cwd, 'journal'), 'utf8').split('\n')
  const report = [
    end.stdout.slice(-1_500),
    end.stderr.slice(-1_500),
    'The last commands:',
    ...typed.slice(-6),
  ]
  return { ...end, report: report.join('\n') }
}
