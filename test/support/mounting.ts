import { spawnSync } from 'node:child_process'
import { tmpdir } from 'node:os'
import test from 'ava'
import type { ExecutionContext } from 'ava'
import { testNeeding } from './needs.js'

// The trial mount ends with its namespace.
const mayMount =
  spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'tmpfs', tmpdir()]).status === 0

/** A test that mounts a file system. */
export function mountingTest(title: string, run: (t: ExecutionContext) => Promise<void>): void {
  testNeeding('root, to mount a small disk', mayMount, title, run, test.serial)
}
