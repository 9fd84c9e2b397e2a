import type { ExecutionContext } from 'ava'

import { freePortRange, TestProcess } from '../../src/testing.js'

/** Starts docs/examples/counter.mjs on three processes, which end with the test. */
export async function startCounters(
  t: ExecutionContext,
  file: string,
  cwd: string,
): Promise<TestProcess[]> {
  const env = { ...process.env, FIRST_PORT: String(await freePortRange(6)) }
  const processes = ['n1', 'n2', 'n3'].map((name) =>
    TestProcess.start([process.execPath, file, name], { cwd, env }),
  )
  t.teardown(async () => {
    await Promise.all(processes.map((each) => each.kill()))
  })
  return processes
}
