import test from 'ava'
import { Explanations } from '../../src/telemetry/explanations.js'
import { reasonTable } from '../../src/telemetry/reasons.js'

test("the remedies for a stopped node suggest the program's own start command", async (t) => {
  const why = new Explanations()
  const codes = ['node-unreachable', 'replica-silent'] as const
  why.add('clustor', () =>
    codes.map((code) => ({ code, subject: 'n2', sentence: '', help: reasonTable[code].help })),
  )
  why.setStartCommand('shop serve')
  const commands = (await why.reasons()).map(({ help }) => help.split('`')[1])
  t.deepEqual(commands, ['shop serve', 'shop serve'])
})
