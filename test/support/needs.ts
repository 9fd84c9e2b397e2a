import test from 'ava'
import type { ExecutionContext } from 'ava'

export type Declare = (title: string, run: (t: ExecutionContext) => Promise<void>) => void

/** A test that is skipped, with the reason in its title, where the machine lacks something. */
export function testNeeding<Context = unknown>(
  what: string,
  isThere: boolean,
  title: string,
  body: (t: ExecutionContext<Context>) => void | Promise<void>,
  declare: Declare = test,
): void {
  const run = async (t: ExecutionContext): Promise<void> => body(t as ExecutionContext<Context>)
  if (isThere) declare(title, run)
  else test.skip(`${title} (needs ${what})`, run)
}

/** Declares a test that CI skips without `--all`. Everywhere else it runs.
 *  @param reason why CI can do without it */
export function optionalInCi(reason: string, declare: Declare = test): Declare {
  if (process.env['CLUSTOR_TEST_ALL'] !== 'false') return declare
  return (title, run) => test.skip(`${title} (needs --all: ${reason})`, run)
}
