import { useEffect, useRef, useState } from 'preact/hooks'
import type { ComponentChildren, JSX } from 'preact'
import { facts, partitions } from '../live.js'
import { dialog, keyTable } from '../navigation.js'

export const Dialogs = (): JSX.Element | null => {
  if (dialog.value === 'none') return null
  return dialog.value === 'keys' ? <Keys /> : <Find />
}

function Modal({ children }: { children: ComponentChildren }): JSX.Element {
  const element = useRef<HTMLDialogElement>(null)
  useEffect(() => {
    element.current?.showModal()
  }, [])
  const close = (): void => {
    dialog.value = 'none'
  }
  return (
    <dialog ref={element} onClose={close}>
      {children}
    </dialog>
  )
}

const pageKeys = (): [string, string][] =>
  (facts.value?.pages ?? []).map(({ key, name }) => [`g ${key}`, name])

const Keys = (): JSX.Element => (
  <Modal>
    <dl>
      {[...keyTable, ...pageKeys()].map(([key, does]) => (
        <>
          <dt key={key}>
            <kbd>{key}</kbd>
          </dt>
          <dd>{does}</dd>
        </>
      ))}
    </dl>
  </Modal>
)

const hitsMax = 8

/** Finds partitions and nodes by name. */
function Find(): JSX.Element {
  const [text, setText] = useState('')
  const places = [
    ...partitions.value.map(({ name }) => ({ name, kind: 'partition', to: `#/partition/${name}` })),
    ...(facts.value?.nodes ?? []).map(({ node }) => ({
      name: node,
      kind: 'node',
      to: '#/overview',
    })),
  ]
  const hits = places.filter(({ name }) => name.includes(text.trim())).slice(0, hitsMax)
  const [first] = hits
  const open = (event: Event): void => {
    event.preventDefault()
    if (first !== undefined) location.hash = first.to
    dialog.value = 'none'
  }
  return (
    <Modal>
      <form onSubmit={open}>
        <input
          placeholder="a partition or node"
          aria-label="Search"
          value={text}
          onInput={({ currentTarget }) => {
            setText(currentTarget.value)
          }}
        />
        {hits.map(({ name, kind, to }) => (
          <a
            key={`${kind} ${name}`}
            href={to}
            aria-selected={name === first?.name}
            onClick={() => {
              dialog.value = 'none'
            }}
          >
            {name}
            <small>{kind}</small>
          </a>
        ))}
        {hits.length === 0 && <p>Not found.</p>}
      </form>
    </Modal>
  )
}
