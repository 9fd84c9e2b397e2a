import 'core-js/stable/dom-exception/index.js'
// @ts-expect-error -- The package's `exports` hide its type declarations.
import * as shim from 'event-target-shim'
import { install } from './install.js'

const { Event, EventTarget } = shim as Pick<typeof globalThis, 'Event' | 'EventTarget'>

class CustomEvent extends Event {
  readonly detail: unknown

  constructor(type: string, init: CustomEventInit<unknown> = {}) {
    super(type, init)
    this.detail = init.detail ?? null
  }
}

install({ CustomEvent, Event, EventTarget })
