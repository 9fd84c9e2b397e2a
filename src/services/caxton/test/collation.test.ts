import test from 'ava'
import { compareAscii } from '../sandbox/web/collation.js'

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
