import { gzipSync } from 'node:zlib'
import test from 'ava'
import type { InputOptions } from '../../src/service.js'
import { all, objects, open } from './read.js'

const people = [
  { user: 'Müller', amount: 1200.5, note: 'a, "b"; c 😀' },
  { user: 'Möller', amount: 17, note: 'pipe 3" steel' },
]
const ndjson = people.map((person) => `${JSON.stringify(person)}\n`).join('')
const csv = 'user,amount,note\nMüller,1200.5,"a, ""b""; c 😀"\nMöller,17,pipe 3" steel\n'
const semicolons = 'user;amount;note\nMüller;1.200,50;"a, ""b""; c 😀"\nMöller;17;pipe 3" steel\n'
const tabs = 'user\tamount\tnote\nMüller\t1200.5\ta, "b"; c 😀\nMöller\t17\tpipe 3" steel\n'
const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le')

const texts: [name: string, text: string, options?: InputOptions][] = [
  ['lines.ndjson', ndjson],
  ['named-wrongly.csv', ndjson],
  ['array.json', JSON.stringify(people)],
  ['indented.json', JSON.stringify(people, null, 2)],
  ['jq-output', people.map((person) => JSON.stringify(person, null, 2)).join('\n')],
  ['commas.csv', csv],
  ['unnamed', csv],
  ['semicolons.csv', semicolons],
  ['tabs.tsv', tabs],
  ['tabs.txt', tabs],
  ['declared.csv', `sep=;\n${semicolons}`],
  ['gaps.csv', `\n${csv.replace('\n', '\n   \n,,\n\n')}`],
  ['spaces.csv', csv.replace(',amount,', ', amount, ').replace(',"a', ' , "a')],
  ['notes.csv', `Sales\nExported today\n${csv}`, { headerLine: 3 }],
]

const savings: Record<string, (text: string) => Buffer | string> = {
  LF: (text) => text,
  CRLF: (text) => text.replaceAll('\n', '\r\n'),
  CR: (text) => text.replaceAll('\n', '\r'),
  'no last line end': (text) => text.trimEnd(),
  'UTF-8 with a mark': (text) => `\ufeff${text}`,
  'UTF-16LE': (text) => utf16(`\ufeff${text}`),
  'UTF-16BE': (text) => utf16(`\ufeff${text}`).swap16(),
  gzip: (text) => gzipSync(text),
  'gzip of UTF-16': (text) => gzipSync(utf16(`\ufeff${text}`)),
}

for (const [name, text, options] of texts) {
  test(`${name} gives the same records however it is saved and wherever chunks end`, async (t) => {
    for (const [saving, save] of Object.entries(savings)) {
      for (const chunkBytes of [1, 7, 4096]) {
        const read = await objects(name, save(text), { ...options, chunkBytes })

        t.deepEqual(read, { records: people, notes: [] }, `${saving}, chunks of ${chunkBytes}`)
      }
    }
  })
}

test('Windows-1252 is refused by line, and read with --encoding', async (t) => {
  const bytes = Buffer.from('{"a":"x"}\n{"a":"M\xfcller \x80"}\n', 'latin1')

  const refused = await objects('f', bytes)
  const named = await objects('f', bytes, { encoding: 'windows-1252' })

  t.deepEqual(refused.records, [{ a: 'x' }])
  t.regex(refused.notes.join('\n'), /^f:2: not valid UTF-8.*--encoding.*\n1 of 2 records skipped$/)
  t.deepEqual(named.records[1], { a: 'Müller €' })
})

test('bytes that the encoding does not define are refused by line', async (t) => {
  const undefinedByte = Buffer.from('a\nb\x81\n', 'latin1')
  const halfPair = utf16('\ufeffa\nb\ud83d\n')
  const halfUnit = Buffer.concat([utf16('\ufeffa\nb'), Buffer.of(99)])

  for (const bytes of [undefinedByte, halfPair, halfUnit]) {
    const { input, notes } = await open('f', bytes, { encoding: 'windows-1252' })

    t.is((await all(input.lines())).length, 1)
    t.regex(notes[0] ?? '', /^f:2: not valid/)
  }
})

const unreadable: [name: string, content: string | Buffer, message: RegExp][] = [
  ['unmarked.csv', utf16(csv), /:1: .*--encoding utf-16le/],
  ['sheet.xlsx', 'PK\x03\x04\x14\0\0\0', /:1: .*export it as CSV/],
  ['cut.gz', gzipSync(ndjson).subarray(0, -9), /gzip data is truncated/],
  ['cut.json', '[\n{"a":1},\n{"a":', /:3: element 2: .*ends inside an array/],
  ['string.json', '[\n{"a":"1},\n{"a":2}]', /:2: element 1: .*string is never closed/],
  ['title.csv', `Sales\n${semicolons}`, /:2: .*--header-line/],
  ['padded-title.csv', `Sales,,\n${csv}`, /:1: .*--header-line/],
  ['twice.csv', 'a,a\n1,2\n', /:1: .*two columns named "a"/],
  ['tie.csv', 'name;price, EUR\npipe;1,50\n', /:1: .*--delimiter/],
]

for (const [name, content, message] of unreadable) {
  test(`${name} is refused with its cause, even with --on-error continue`, async (t) => {
    await t.throwsAsync(objects(name, content), { code: 'ERR_MALFORMED_LINE', message })
  })
}

test('an unknown encoding is refused', async (t) => {
  await t.throwsAsync(objects('f', ndjson, { encoding: 'ansi' }), { code: 'ERR_INVALID_ARGUMENT' })
})

test('a stop yields the records before the malformed one', async (t) => {
  const { input } = await open('f', '{"a":1}\n[]\n{"a":3}\n', { onError: 'stop' })
  const groups = input.objects(({ fields }) => fields)

  t.deepEqual((await groups.next()).value, [{ a: 1 }])
  await t.throwsAsync(groups.next(), { message: 'f:2: each record must be a JSON object' })
})

test('a malformed or overlong element of an array spoils only itself', async (t) => {
  const text = `[{"a":1},{"a":1 2},7,{"a":"${'x'.repeat(50)}"},{"a":"]\\"},"}]`

  const { records, notes } = await objects('f', text, { recordBytesMax: 40 })

  t.deepEqual(records, [{ a: 1 }, { a: ']"},' }])
  t.regex(notes.join('\n'), /2: not JSON.*\n.*3: each record.*\n.*4: longer than 40.*\n3 of 5/)
})

test('numbers keep their digits', async (t) => {
  const json =
    '{"a":1234567890123456781,"b":[1e999],"c":9007199254740991,"d":"1 1234567890123456781"}'

  const { records, notes } = await objects('f', json)

  t.deepEqual(records, [
    { a: '1234567890123456781', b: ['1e999'], c: 9007199254740991, d: '1 1234567890123456781' },
  ])
  t.regex(notes[0] ?? '', /too long for a double in 1 of 1 record /)
})

test('a fraction that a double would change becomes a string, unless the command rounds', async (t) => {
  const changed = ['98765432109876.543', '12345678901234567890.0', '9.007199254740993e15', '1e-400']
  const kept = ['19.90000000000000000', '0.10000000000000001', '-122.419415499999999', '0e-400']
  const json = `{"a":[${[...changed, ...kept].join()}]}`

  const rounded = await objects('f', json, { roundsFractions: true })

  t.deepEqual((await objects('f', json)).records, [{ a: [...changed, ...kept.map(Number)] }])
  t.deepEqual((await objects('f.csv', `a,b\n${changed[0]},`)).records, [{ a: changed[0] }])
  t.deepEqual(rounded.records, [JSON.parse(json)])
  t.regex(rounded.notes[0] ?? '', /is rounded/)
})

const cells: [delimiter: string, cell: string, value: unknown, options?: InputOptions][] = [
  [',', '-1.5e+3', -1500],
  [',', '1.234', 1.234],
  [',', '"1,234.50"', 1234.5],
  [',', 'TRUE', true],
  [',', '01234', '01234'],
  [',', '+4930123', '+4930123'],
  [',', '12e3', '12e3'],
  [',', '"1,2"', '1,2'],
  [',', '1234567890123456781', '1234567890123456781'],
  [',', '"two\r\nlines"', 'two\nlines'],
  [';', '1,50', 1.5],
  [';', '1.5', 1.5],
  [';', '1.234', 1234, { decimal: 'comma' }],
  [';', '1,234', 1234, { decimal: 'point' }],
  [';', '192.168.100.200', '192.168.100.200', { decimal: 'comma' }],
]

test('a CSV value becomes a number or a boolean only if nothing is lost', async (t) => {
  for (const [delimiter, cell, value, options] of cells) {
    const { records } = await objects('f.csv', `a${delimiter}b\n${cell}${delimiter}\n`, options)

    t.deepEqual(records, [{ a: value }], cell)
  }
})

test('1,234 is refused until its column has shown the decimal mark, also in a resumed load', async (t) => {
  const text = 'a;b\n1,234;x\n1,5;x\n1,234;x\n'

  const { records, notes } = await objects('f.csv', text)

  t.like(records, [{ a: 1.5 }, { a: 1.234 }])
  t.regex(notes[0] ?? '', /^f.csv:2: .*--decimal/)
  t.deepEqual(await objects('f.csv', text, { fromLine: 4 }), {
    records: [{ a: 1.234, b: 'x' }],
    notes: [],
  })
})

test('names that look like equal numbers stay apart', async (t) => {
  const { records } = await objects('f.csv', 'a,b\n1.10,x\n1.1,x\n', { nameFields: ['a'] })

  t.like(records, [{ a: '1.10' }, { a: 1.1 }])
})

test('the summary counts text in a column of numbers, and a repeated header', async (t) => {
  const { records, notes } = await objects('f.csv', 'a,b\n1,x\nn/a,x\na,b\n3,x\n')

  t.is(records.length, 3)
  t.regex(
    notes.join('\n'),
    /header is repeated.*\n.*"a" is not a number in 1 of 3 .*line 3: "n\/a"/,
  )
})

test('a message does not pass control characters of the file to the terminal', async (t) => {
  const { notes } = await objects('f.ndjson', '\x1b[2J\n')

  t.regex(notes[0] ?? '', /^f.ndjson:1: not JSON\P{Cc}+$/u)
})

test('a whole text is decoded, bounded, and refused by line', async (t) => {
  const text = async (...file: Parameters<typeof open>): Promise<string> =>
    (await open(...file)).input.text()

  t.is(await text('f', gzipSync(utf16('\ufeffKöln\r\n'))), 'Köln\r\n')
  await t.throwsAsync(text('f', Buffer.from('a\r\nKöln', 'latin1')), { message: /^f:2: not valid/ })
  await t.throwsAsync(text('f', 'abcde', { recordBytesMax: 4 }), { code: 'ERR_TOO_LARGE' })
})

test('a column cannot change its decimal mark', async (t) => {
  const assumed = await objects('a.tsv', 'a\tb\n1.234\tx\n1,50\ty\n1.234\tz\n')
  const shown = await objects('a.csv', 'a;b\n1,5;x\n1.5;y\n2,500;z\n')

  t.like(assumed.records, [{ a: 1.234 }, { a: 1.234 }])
  t.regex(assumed.notes.join(), /a\.tsv:3: .*earlier values .* decimal point.*--decimal/)
  t.like(shown.records, [{ a: 1.5 }, { a: 2.5 }])
  t.regex(shown.notes.join(), /a\.csv:3: .*earlier values .* decimal comma/)
})

test('a first row of data is not taken for the header in silence', async (t) => {
  for (const row of ['1,Ann', 'Ann,19.90', 'Ann,2024-03-05 10:00'])
    t.regex((await objects('a.csv', `${row}\nx,y\n`)).notes.join(), /header looks like data/, row)
  t.deepEqual((await objects('a.csv', 'country,2023,2024\nPeru,1,2\n')).notes, [])
})

test('a string with millions of escapes does not end the read', async (t) => {
  const { records } = await objects('a.json', JSON.stringify([{ a: '\n'.repeat(1e7) }, { b: 1 }]))

  t.deepEqual(records.at(-1), { b: 1 })
})
