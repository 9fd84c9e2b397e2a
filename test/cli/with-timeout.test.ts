import test from 'ava'
import { runFixture } from '../support/run-fixture.js'

test('a timeout that is combined with other signals survives a garbage collection', async (t) => {
  const program = new URL('fixtures/collected-timeout.js', import.meta.url)

  const end = await runFixture(program, [], { nodeFlags: ['--expose-gc'] })

  t.like(end, { code: 0, stdout: 'TimeoutError\n' })
})
