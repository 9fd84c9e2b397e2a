import test from 'ava'
import type { ExecutionContext } from 'ava'
import { spawnSync } from 'node:child_process'

/** Root in a container may lack the right to mount, which is that to make a mount namespace. */
const mayMount = spawnSync('unshare', ['--mount', 'true']).status === 0

export function testAsRoot(title: string, run: (t: ExecutionContext) => Promise<void>): void {
  if (mayMount) test(title, run)
  else test.skip(`${title} (needs root, to mount a small disk)`, run)
}
