import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type { JSX } from 'preact'
import { askPage } from '../ask.js'
import type { Answer } from '../ask.js'
import { headline } from '../cluster.js'
import type { ClusterFacts } from '../facts.js'
import { isHeld, partitions } from '../live.js'
import type { PageFacts, SectionFacts } from '../page-facts.js'
import { Proof } from '../parts/proof.js'
import { Query } from '../parts/query.js'
import { Say } from '../parts/say.js'
import { Section } from '../parts/section.js'

const lookMs = 2_000
/** A request that hangs must not leave an old page under a running clock. */
const patienceMs = 15_000

/** A page of the program around the node, asked for as long as it is open. */
export function Product({
  name,
  about,
  facts,
}: {
  name: string
  about: string
  facts: ClusterFacts
}): JSX.Element | null {
  const answer = usePage(name, about)
  if (answer === null) return null
  if ('refusal' in answer) return <Say title={`${name} cannot be shown.`} wrong={answer.refusal} />
  const { state, wrong = '', note = '', isEven = false } = answer.value
  const { wide = [], broad = [], narrow = [] } = answer.value
  // That no alert fires is no comfort while no event can be written.
  const isStuck = partitions.value.some(({ obstacle }) => obstacle !== null)
  const sections = (those: readonly SectionFacts[]): JSX.Element[] =>
    those.map((section, at) => (
      <Section key={at} section={section} page={name}>
        {section.receipt && <Proof key={section.receipt.text} receipt={section.receipt} />}
        {section.query && <Query key={section.query.about} query={section.query} page={name} />}
      </Section>
    ))
  return (
    <section>
      <Say
        title={state}
        wrong={isStuck ? `${headline(facts).state} ${wrong}` : wrong}
        note={note}
      />
      <div class={isEven ? 'sheet even' : 'sheet'}>
        {wide.length > 0 && <div class="all">{sections(wide)}</div>}
        <div class="broad">{sections(broad)}</div>
        <div>{sections(narrow)}</div>
      </div>
    </section>
  )
}

/** The next look follows the answer to the last one, so a slow page is never asked twice at once. */
function usePage(name: string, about: string): Answer<PageFacts> | null {
  const shown = useSignal<Answer<PageFacts> | null>(null)
  useEffect(() => {
    let isOpen = true
    const look = async (): Promise<void> => {
      const answer = await askPage<PageFacts>(
        encodeURIComponent(name),
        { about },
        AbortSignal.timeout(patienceMs),
      )
      if (isOpen) shown.value = withLastPage(shown.value, answer)
    }
    const follow = async (): Promise<void> => {
      for (let isFirst = true; isOpen; isFirst = false) {
        if (isFirst || !(isHeld.value || document.hidden)) await look()
        await new Promise((resolve) => setTimeout(resolve, lookMs))
      }
    }
    follow().catch(reportError)
    return () => {
      isOpen = false
    }
  }, [name, about])
  return shown.value
}

/** A refusal goes into the headline of the last page, so that what was typed there is not lost. */
function withLastPage(
  last: Answer<PageFacts> | null,
  answer: Answer<PageFacts>,
): Answer<PageFacts> {
  if ('value' in answer || last === null || 'refusal' in last) return answer
  return {
    value: { ...last.value, state: 'This page is out of date.', wrong: answer.refusal, note: '' },
  }
}
