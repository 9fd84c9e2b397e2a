import './events.js'
import { install } from './install.js'
import { startTimer } from './timers.js'

class AbortSignal extends EventTarget {
  aborted = false
  reason: unknown
  onabort: ((event: Event) => void) | null = null
  readonly [Symbol.toStringTag] = 'AbortSignal'

  static abort(reason?: unknown): AbortSignal {
    return abort(new AbortSignal(), reason)
  }

  static timeout(ms: number): AbortSignal {
    const signal = new AbortSignal()
    startTimer('deadline', ms, () =>
      abort(signal, new DOMException('The operation was aborted due to timeout', 'TimeoutError')),
    )
    return signal
  }

  static any(sources: Iterable<AbortSignal>): AbortSignal {
    const signal = new AbortSignal()
    for (const source of sources) {
      if (source.aborted) return abort(signal, source.reason)
      source.addEventListener('abort', () => abort(signal, source.reason), { once: true })
    }
    return signal
  }

  throwIfAborted(): void {
    if (this.aborted) throw this.reason
  }
}

class AbortController {
  readonly signal = new AbortSignal()

  abort(reason?: unknown): void {
    abort(this.signal, reason)
  }
}

function abort(
  signal: AbortSignal,
  reason: unknown = new DOMException('This operation was aborted', 'AbortError'),
): AbortSignal {
  if (signal.aborted) return signal
  signal.aborted = true
  signal.reason = reason
  const event = new Event('abort')
  signal.onabort?.(event)
  signal.dispatchEvent(event)
  return signal
}

install({ AbortController, AbortSignal })
