import test from 'ava'
import { runFixture } from '../support/run-fixture.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('a log stays in its directories when the working directory changes', async (t) => {
  const program = new URL('fixtures/change-directory.js', import.meta.url)

  const { stdout } = await runFixture(program, [temporaryDirectory(t)])

  t.deepEqual(JSON.parse(stdout), { indexes: [1, 2, 3, 4], strays: [], verdict: null })
})
