import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type { JSX } from 'preact'
import type { ReceiptFacts } from '../page-facts.js'
import type { Picture } from '../picture.js'
import { checkReceipt } from '../receipt.js'
import type { Verdict } from '../receipt.js'
import { count } from '../words.js'
import { Tracks } from './tracks.js'

/** The text of an event, and whether it is in the signed log: this browser finds out by itself. */
export function Proof({ receipt }: { receipt: ReceiptFacts }): JSX.Element {
  const isChanged = useSignal(false)
  const verdict = useSignal<Verdict | null>(null)
  const text = isChanged.value ? withOtherDigit(receipt.text) : receipt.text
  useEffect(() => {
    checkReceipt({ ...receipt, text }).then(
      (found) => {
        verdict.value = found
      },
      // Where the browser can hash, what fails is a receipt that cannot be read.
      () => {
        verdict.value = { holds: isSecureContext ? false : null, origin: '', size: 0, beside: [] }
      },
    )
  }, [receipt.receipt, text])
  return (
    <>
      <EventText text={text} isChanged={isChanged.value} />
      <div class="head">
        <h2>Its proof</h2>
        <span class="aside">checked by this browser, with the key that the node names</span>
      </div>
      {verdict.value && <Tracks picture={pictureOf(verdict.value)} kind="proof" />}
      <p class="verdict" role="status">
        {sayOf(verdict.value)}
      </p>
      <p>
        <button
          type="button"
          onClick={() => {
            isChanged.value = !isChanged.value
          }}
        >
          {isChanged.value ? 'Undo the change' : 'Change one digit'}
        </button>
      </p>
    </>
  )
}

/** With the digit marked that a button changes. */
function EventText({ text, isChanged }: { text: string; isChanged: boolean }): JSX.Element {
  const shown = JSON.stringify(JSON.parse(text), null, 2)
  const at = shown.search(lastDigit)
  return (
    <pre class="event">
      {shown.slice(0, at)}
      <mark class={isChanged ? 'bad' : ''}>{shown.charAt(at)}</mark>
      {shown.slice(at + 1)}
    </pre>
  )
}

const lastDigit = /\d\D*$/

function sayOf(verdict: Verdict | null): JSX.Element | string {
  if (verdict === null) return 'Checking…'
  if (verdict.holds) {
    return `This text is what was written, and it is in the log of ${count(verdict.size)} events.`
  }
  return verdict.holds === null ? (
    'This browser cannot check it; the command below can.'
  ) : (
    <span class="bad">✕ This is not what was written.</span>
  )
}

/** Another last digit of the text: what somebody would do who wants to be paid more. */
const withOtherDigit = (text: string): string =>
  text.replace(lastDigit, (rest) => `${(Number(rest.charAt(0)) + 1) % 10}${rest.slice(1)}`)

const textEnd = 1.9

function pictureOf({ holds, beside, origin }: Verdict): Picture {
  const signed = beside.length + 3.6
  const to = signed + 1.2
  const steps = beside.map((hash, at) => ({ hash, at: at + 2.6 }))
  return {
    from: 0,
    to,
    ticks: [],
    tracks: [
      {
        name: 'beside it',
        note: `${beside.length} hashes`,
        marks: steps.map(({ hash, at }) => ({ kind: 'hash', from: at, to: at + 0.82, text: hash })),
      },
      {
        name: 'the event',
        note: 'and its record',
        marks: holds
          ? [
              { kind: 'done', from: 0, to: textEnd, text: 'text' },
              { kind: 'ink', from: textEnd, to },
            ]
          : [
              { kind: 'slow', from: 0, to: textEnd, text: 'text' },
              { kind: 'pencil', from: textEnd, to },
            ],
      },
    ],
    messages: holds
      ? steps.map(({ at }) => ({
          from: { at: at + 0.4, track: 0 },
          to: { at: at + 0.9, track: 1 },
          isLost: false,
        }))
      : [],
    line: holds ? { at: signed, says: `signed by ${origin}` } : null,
  }
}
