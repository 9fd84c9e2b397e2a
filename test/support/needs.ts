import test from 'ava'
import type { ExecutionContext } from 'ava'

/** A test that is skipped, with the reason in its title, where the machine lacks something. */
export function testNeeding<Context = unknown>(
  what: string,
  isThere: boolean,
  title: string,
  body: (t: ExecutionContext<Context>) => void | Promise<void>,
): void {
  const run = (t: ExecutionContext): void | Promise<void> => body(t as ExecutionContext<Context>)
  if (isThere) test(title, run)
  else test.skip(`${title} (needs ${what})`, run)
}
