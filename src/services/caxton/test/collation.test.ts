import test from 'ava'
import { primaryWeightOf } from '../sandbox/primary-weights.js'
import { compareAscii, compareLetters } from '../sandbox/web/collation.js'

test('printable ASCII is ordered as ICU orders it, and other text is left to ICU', (t) => {
  const collator = new Intl.Collator('en-US')
  const characters = Array.from({ length: 95 }, (_, offset) => String.fromCharCode(32 + offset))
  const texts = ['', ...characters].flatMap((each) => [
    each,
    `${each}b`,
    `${each}B`,
    `a${each}`,
    `A${each}1`,
  ])

  const wrong = texts.flatMap((left) =>
    texts
      .filter((right) => compareAscii(left, right) !== collator.compare(left, right))
      .map((right) => [left, right]),
  )

  t.deepEqual(wrong.slice(0, 5), [])
  for (const text of ['É', 'a\n', '\0']) t.is(compareAscii('a', text), null)
})

const { compare } = new Intl.Collator('en-US')

test('letters of any script are ordered as ICU orders them, or left to ICU', (t) => {
  const alphabets = [
    'sSßtæaeÆøoœ ü-u\u0308\u00ad',
    'lL·ŀłm1½ ĳij€$',
    'иИйӣк\u0306\u0323еёαάΩ',
    'かがカーゝ中文한가\u1100\u11a8',
    'اآأب\u0653אבเกข😀\u200b',
  ]
  let state = 1
  const below = (count: number): number => (state = (state * 48_271) % 0x7fffffff) % count
  const anyCharacter = (): string => String.fromCharCode(below(below(2) === 0 ? 0x700 : 0x10000))
  let decidedCount = 0

  const wrong = alphabets.flatMap((alphabet) => {
    const letters = Array.from(alphabet)
    const letter = (): string =>
      below(6) === 0 ? anyCharacter() : (letters[below(letters.length)] ?? '')
    const word = (): string => Array.from({ length: below(4) }, letter).join('')
    return Array.from({ length: 40_000 }, word).flatMap((prefix) => {
      const [left, right] = [prefix + word(), prefix + word()]
      const order = compareLetters(left, right, primaryWeightOf)
      if (order !== null) decidedCount += 1
      return order === null || order === compare(left, right) ? [] : [[left, right]]
    })
  })

  t.deepEqual(wrong.slice(0, 5), [])
  t.true(decidedCount > 40_000, String(decidedCount))
})

test('accented names and those of other scripts are compared without ICU', (t) => {
  for (const [left, right] of [
    ['Müller 7', 'Müller 10'],
    ['Émile', 'emma'],
    ['Łukasz', 'Ørsted'],
    ['Иванов', 'Петров'],
    ['田中', '山田'],
  ] as const)
    t.is(compareLetters(left, right, primaryWeightOf), compare(left, right))
})
