import test from 'ava'
import { jsonLine } from '../../src/base/json-line.js'
import { createLogger } from '../../src/telemetry/logger.js'
import { readLines } from '../../src/toolkit/read-lines.js'

const pasted = 'größe\u2028a\u2029b\u0085c\rd'

async function linesOf(...given: Parameters<typeof readLines>): Promise<string[]> {
  const lines: string[] = []
  for await (const line of readLines(...given)) lines.push(line)
  return lines
}

test('only a line feed ends a line, wherever the chunks are cut', async (t) => {
  const text = `${pasted}\r\n\nlast`
  const bytes = Array.from(Buffer.from(text), (byte) => Buffer.of(byte))

  for (const chunks of [[text], bytes]) {
    t.deepEqual(await linesOf(chunks), [pasted, '', 'last'])
    t.deepEqual(await linesOf(chunks, { dropsUnfinished: true }), [pasted, ''])
  }
})

test('a line of JSON has no character at which another reader would end it', async (t) => {
  const lines = [jsonLine({ message: pasted })]
  const logger = await createLogger('test', { write: (line) => lines.push(line.trimEnd()) })

  logger.info({}, pasted)

  t.notRegex(lines.join(''), /[\r\n\u0085\u2028\u2029]/)
  t.like(
    lines.map((line) => JSON.parse(line) as unknown),
    [{ message: pasted }, { message: pasted }],
  )
})
