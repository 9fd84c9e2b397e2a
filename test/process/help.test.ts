import { examples } from '../../src/cli/examples.js'
import { asUser, type } from '../docs/typing.js'
import { testNeeding } from '../support/needs.js'

testNeeding(asUser.needs, asUser.isPossible, "the examples in clustor's help work", async (t) => {
  // The benchmarks take minutes each.
  const text = Object.values(examples)
    .flat()
    .filter((line) => !/^(\w+=\S+ )*clustor bench /.test(line))
    .join('\n')

  const { code, report } = await type(t, {
    script: 'clustor-help',
    blocks: [{ language: 'examples', text }],
    isolation: asUser,
    timeoutMs: 9 * 60_000,
  })

  t.is(code, 0, report)
})
