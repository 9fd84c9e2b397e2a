import test from 'ava'
import { Explanations } from '../../src/telemetry/explanations.js'
import { reasonTable } from '../../src/telemetry/reasons.js'

test("the remedies for a stopped node suggest the program's own start command", async (t) => {
  const why = new Explanations()
  const codes = ['node-unreachable', 'replica-silent'] as const
  why.add('clustor', () =>
    codes.map((code) => ({ code, subject: 'n2', sentence: '', help: reasonTable[code].help })),
  )
  why.setCommands({ start: 'shop serve' })
  const commands = (await why.reasons()).map(({ help }) => help.split('`')[1])
  t.deepEqual(commands, ['shop serve', 'shop serve'])
})

test("a program's own forced recovery is suggested for its partitions, but not for _control", async (t) => {
  const why = new Explanations()
  why.add('clustor', () =>
    ['orders', '_control'].map((subject) => {
      const help = `Run \`clustor recover force /data/${subject} --yes\`.`
      return { code: 'intact-copy', subject, sentence: '', help }
    }),
  )
  why.setCommands({ start: 'shop serve', forceRecovery: 'shop recover' })

  t.deepEqual(
    (await why.reasons()).map(({ help }) => help),
    ['Run `shop recover`.', 'Run `clustor recover force /data/_control --yes`.'],
  )
})
