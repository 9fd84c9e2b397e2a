import { PassThrough } from 'node:stream'
import { gzipSync } from 'node:zlib'
import test from 'ava'
import { all, open, stored } from './read.js'

const files: [rule: string, name: string, content: string | Buffer, records: string[]][] = [
  [
    'plain lines keep every byte but the line end',
    'f',
    'a\r\n\n b\rc\nd',
    ['1 a', '2 ', '3  b\rc', '4 d'],
  ],
  ['a CR in the first line of a log is data', 'f', '1%\r9%\nb\n', ['1 1%\r9%', '2 b']],
  ['plain lines may end with CR', 'f', 'a\rb\r', ['1 a', '2 b']],
  ['TSV is stored line by line', 'f.tsv', 'a\tb\n"1\n', ['1 a\tb', '2 "1']],
  [
    'NDJSON keeps its spaces and digits',
    'f.JSONL',
    '\ufeff{ "a": 1234567890123456781 } \r\n\n2',
    ['1 { "a": 1234567890123456781 } ', '3 2'],
  ],
  ['the lines of NDJSON may be arrays', 'f.json', '[1,2]\n[3]\n', ['1 [1,2]', '2 [3]']],
  [
    'an indented array gives a record for each element',
    'f.json',
    '[\n {\n  "a": "x y"\n },\n 1.50\n]\n',
    ['1 {"a":"x y"}', '2 1.50'],
  ],
  ['gzip is unpacked', 'f.csv.gz', gzipSync('a,b\n\n1,2\n'), ['1 a,b', '3 1,2']],
  [
    'UTF-16 is stored as UTF-8',
    'f.csv',
    Buffer.from('\ufeffa,b\r\n1,ü\r\n', 'utf16le'),
    ['1 a,b', '2 1,ü'],
  ],
  [
    'a quoted field may span lines',
    'f.csv',
    'a,b\n1,"x, ""y""\nz"\n2,w\n',
    ['1 a,b', '2 1,"x, ""y""\nz"', '4 2,w'],
  ],
  [
    'a quote opens a field only at its start',
    'f.csv',
    'a,b\n3" x,1\ny,2\n5" z,3',
    ['1 a,b', '2 3" x,1', '3 y,2', '4 5" z,3'],
  ],
  ['CSV may end its lines with CR', 'f.csv', 'a,b\r1,2\r', ['1 a,b', '2 1,2']],
  ['a doubled CR is not a second line', 'f.csv', 'a,b\r\r\n1,2\r\r\n', ['1 a,b\r', '2 1,2\r']],
  ['the separator is found in the header', 'f.csv', 'a;b\nx;1,50\n', ['1 a;b', '2 x;1,50']],
  [
    'a sep= line and a line of spaces are skipped',
    'f.csv',
    'sep=;\na;b\n  \n1;2',
    ['2 a;b', '4 1;2'],
  ],
]

for (const [rule, name, content, records] of files) {
  test(rule, async (t) => {
    for (const chunkBytes of [1, 3, 4096])
      t.deepEqual(
        await stored(name, content, { chunkBytes }),
        { records, notes: [] },
        `chunks of ${chunkBytes}`,
      )
  })
}

test('an array on one line is one value, with a warning, unless it is too long or --format is json', async (t) => {
  const text = '[{"a":1},{"a":2}]\n'
  const elements = { records: ['1 {"a":1}', '2 {"a":2}'], notes: [] }

  const { records, notes } = await stored('f.json', text)

  t.deepEqual(records, [`1 ${text.trim()}`])
  t.regex(notes[0] ?? '', /--format json/)
  t.deepEqual(await stored('f.json', text, { format: 'json' }), elements)
  t.deepEqual(await stored('f.json', text, { recordBytesMax: 10, chunkBytes: 4 }), elements)
})

test('text that is not UTF-8 is stored unchanged with a warning, but JSON is refused', async (t) => {
  const bytes = Buffer.from('"Köln"', 'latin1')
  const { input, notes } = await open('f.csv', bytes)

  t.like(await all(input.bytes()), [{ bytes }])
  input.summarize()
  t.regex(notes[0] ?? '', /not UTF-8 in 1 of 1 record .*--encoding/)
  t.regex((await stored('f.ndjson', bytes)).notes[0] ?? '', /:1: not valid UTF-8/)
})

test('a row whose commas are hidden by quotes inside a field is stored', async (t) => {
  t.is((await stored('f.csv', 'a,b\n="1,5",2\n')).records[1], '2 ="1,5",2')
})

const malformed: [rule: string, name: string, content: string, records: string[], note: RegExp][] =
  [
    ['invalid JSON', 'f.ndjson', '1\n{"a":\n\n3\n', ['1 1', '4 3'], /:2: not JSON: /],
    ['a line over the limit', 'f', `${'x'.repeat(21)}\nxy\n`, ['2 xy'], /:1: longer than 20 bytes/],
    [
      'another number of fields',
      'f.csv',
      'a,b\n1\n2,3\n',
      ['1 a,b', '3 2,3'],
      /:2: 1 fields where the header/,
    ],
    ['a title above the header', 'f.csv', 'Sales\na,b\n', ['1 Sales'], /:2: .*--header-line/],
    [
      'a quote that is open at the end',
      'f.csv',
      'a,b\n1,"x\n2,y\n',
      ['1 a,b', '3 2,y'],
      /:2: a quoted field/,
    ],
    [
      'a quote that is open past the limit',
      'f.csv',
      'a,b\n1,"x\n2,yyyyyyyy\n3,zzzzzzzz\n',
      ['1 a,b', '3 2,yyyyyyyy', '4 3,zzzzzzzz'],
      /:2: a quoted field/,
    ],
    [
      'a quote that a later row seems to close',
      'f.csv',
      'a,b\n1,"x\n2,y\n3,"z"\n',
      ['1 a,b', '3 2,y', '4 3,"z"'],
      /:2: a quoted field/,
    ],
  ]

for (const [rule, name, content, records, note] of malformed) {
  test(`${rule} is reported by its line, and the other records are read`, async (t) => {
    const read = await stored(name, content, { recordBytesMax: 20, chunkBytes: 6 })

    t.deepEqual(read.records, records)
    t.regex(read.notes[0] ?? '', note)
  })
}

test('a pipe that pauses is not waited for', async (t) => {
  for (const [sent, use] of [
    ['a\n', 'bytes'],
    ['a\n', 'lines'],
    ['{}\n', 'objects'],
    ['a,b\n1,2\n', 'objects'],
    ['[{"a":1},{"a":2}', 'objects'],
  ] as const) {
    const stream = new PassThrough()
    const { input } = await open('-', '', { stream })
    stream.write(sent)

    const groups = use === 'objects' ? input.objects((record) => record) : input[use]()

    t.false((await groups.next()).done)
    await groups.return(undefined)
    t.true(stream.destroyed)
  }
})
