import type { Harness, HarnessOptions } from './harness.js'

/** Starts a harness without agents; close it after the test. The sandbox is loaded only now, so that the client stays small. */
export async function startHarness(options: HarnessOptions = {}): Promise<Harness> {
  const { LocalHarness } = await import('./local-harness.js')
  return LocalHarness.start(options)
}
