import test from 'ava'
import { clustor } from '../cluster/command.js'
import { temporaryDirectory } from '../support/temporary-directory.js'

test('a bad verdict is an exit code only with --check', async (t) => {
  // Hardly a disk is fast enough for this election timeout.
  const words = ['bench', 'fsync', '--operations=5', '--rounds=1', '--election-timeout=1ms']
  const flags = [`--dir=${temporaryDirectory(t)}`, '--json']

  const unchecked = await clustor([...words, ...flags])
  const checked = await clustor([...words, ...flags, '--check'])

  t.is(unchecked.code, 0, unchecked.stderr)
  const { verdict } = JSON.parse(checked.stdout) as { verdict: { rating: string } }
  t.is(checked.code, verdict.rating === 'good' ? 0 : 1, checked.stderr)
})
