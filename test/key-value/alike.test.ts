import test from 'ava'
import { runFixture } from '../support/run-fixture.js'

const program = new URL('fixtures/apply-fuzz.js', import.meta.url)

/** Processes that differ in everything that must not matter. */
const processes: { readonly heat: string; readonly nodeFlags: readonly string[] }[] = [
  { heat: 'cold', nodeFlags: ['--stack-size=200', '--max-old-space-size=64'] },
  { heat: 'hot', nodeFlags: ['--stack-size=900'] },
  { heat: 'cold', nodeFlags: ['--jitless'] },
]

test('replicas of different heat, stack and heap apply damaged commands alike', async (t) => {
  const seed = process.env['CLUSTOR_SEED'] ?? '1'

  const ends = await Promise.all(
    processes.map(({ heat, nodeFlags }) => runFixture(program, [seed, heat], { nodeFlags })),
  )

  const [first] = ends
  t.regex(first?.stdout ?? '', /^[1-9]\d* keys/, first?.stderr ?? '')
  for (const { stdout } of ends) t.is(stdout, first?.stdout ?? '', `seed ${seed}`)
})
