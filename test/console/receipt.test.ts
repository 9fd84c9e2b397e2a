import test from 'ava'

import { checkReceipt } from '../../src/console/receipt.js'
import { quakeReceipt } from '../support/receipt-fixture.js'

const { receipt, verifier, text } = quakeReceipt

test('a text that was written, its place in the log and the signature hold', async (t) => {
  const { holds, size, origin, beside } = await checkReceipt(quakeReceipt)

  t.is(holds, true)
  t.is(size, 1_707)
  t.regex(origin, /^craton\/default\//)
  t.is(beside.length, 11)
})

const forgeries = {
  'another digit in the text': { ...quakeReceipt, text: text.replace('2.3', '2.4') },
  'another place': { ...quakeReceipt, receipt: receipt.replace('index 5', 'index 6') },
  'another hash beside it': { ...quakeReceipt, receipt: receipt.replace('TmsC', 'TmsD') },
  'another size of the log': { ...quakeReceipt, receipt: receipt.replace('\n1707\n', '\n1708\n') },
  'a signature that cannot be read': { ...quakeReceipt, receipt: `${receipt.trimEnd()}!\n` },
  'another key': { ...quakeReceipt, verifier: verifier.replace('cq', 'cr') },
}

for (const [what, forged] of Object.entries(forgeries)) {
  test(`${what} does not hold`, async (t) => {
    t.false((await checkReceipt(forged)).holds)
  })
}
