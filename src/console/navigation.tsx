/** Pages by address, and the keys. */
import { signal } from '@preact/signals'
import { facts, isHeld, partitions } from './live.js'

export interface Page {
  /** `overview`, `partition`, `operations`, or a page of the program around the node. */
  readonly name: string
  readonly subject: string
}

const read = (): Page => {
  const [, name = '', subject = ''] = location.hash.split('/')
  // Unlike decodeURIComponent, this does not throw for a link that was cut short.
  const decoded = new URLSearchParams(`s=${subject}`).get('s') ?? ''
  return { name: name || 'overview', subject: decoded }
}

export const page = signal(read())
/** It stands in the address, so that a display without a keyboard can have it, and a reload keeps it. */
export const isWall = signal(false)
export const dialog = signal<'none' | 'keys' | 'find'>('none')

export const actions = {
  theme: (): void => {
    const { dataset } = document.documentElement
    dataset.theme = dataset.theme === 'dark' ? 'light' : 'dark'
    localStorage.setItem('theme', dataset.theme)
  },
  wall: (): void => {
    isWall.value = document.documentElement.toggleAttribute('data-wall')
    history.replaceState(null, '', `console${isWall.value ? '?wall' : ''}${location.hash}`)
  },
  hold: (): void => {
    isHeld.value = !isHeld.value
    document.documentElement.toggleAttribute('data-held', isHeld.value)
  },
  keys: (): void => {
    dialog.value = 'keys'
  },
  find: (): void => {
    dialog.value = 'find'
  },
}

/** Every key, as the dialog of keys lists them. */
export const keyTable: readonly (readonly [key: string, does: string])[] = [
  ['/', 'search'],
  ['g o', 'Overview'],
  ['g p', 'Partitions'],
  ['g r', 'Operations'],
  ['j k', 'next and previous link'],
  ['y', 'copy the command that has the focus, or the first'],
  ['p', 'pause'],
  ['w', 'wall display'],
  ['t', 'light or dark'],
  ['?', 'these keys'],
  ['Esc', 'close'],
]

const goTo: Record<string, string> = { o: 'overview', p: 'partition', r: 'operations' }
let isGoing = false

export function listenToKeys(): void {
  if (location.search === '?wall') actions.wall()
  addEventListener('hashchange', () => {
    page.value = read()
    requestAnimationFrame(focusHeadline)
  })
  addEventListener('keydown', (event) => {
    const { key, target, ctrlKey, metaKey, altKey } = event
    if (key === 'Escape') dialog.value = 'none'
    const isTyping = target instanceof HTMLElement && target.matches('input, select, textarea')
    if (isTyping || ctrlKey || metaKey || altKey) return
    if (press(key)) event.preventDefault()
  })
}

/** A page that has to be asked for has its headline a moment later. */
function focusHeadline(): void {
  const headline = document.querySelector<HTMLElement>('main h1')
  if (headline === null) requestAnimationFrame(focusHeadline)
  else headline.focus()
}

function press(key: string): boolean {
  const place = isGoing ? (goTo[key] ?? productOf(key)) : undefined
  isGoing = key === 'g'
  if (place !== undefined) {
    const first = partitions.value[0]?.name ?? ''
    location.hash = place === 'partition' ? `#/partition/${first}` : `#/${place}`
    return true
  }
  const run = keys[key]
  run?.()
  return run !== undefined
}

const productOf = (key: string): string | undefined =>
  facts.value?.pages?.find((each) => each.key === key)?.name

const keys: Partial<Record<string, () => void>> = {
  '/': actions.find,
  '?': actions.keys,
  t: actions.theme,
  w: actions.wall,
  p: actions.hold,
  j: () => {
    moveFocus(1)
  },
  k: () => {
    moveFocus(-1)
  },
  y: () => {
    const near = document.activeElement?.closest('li')?.querySelector<HTMLElement>('.do button')
    const first = document.querySelector<HTMLElement>('.do button')
    ;(near ?? first)?.click()
  },
}

function moveFocus(step: number): void {
  const links = [...document.querySelectorAll<HTMLElement>('main a, main button')]
  const at = links.indexOf(document.activeElement as HTMLElement)
  links[(at + step + links.length) % links.length]?.focus()
}
