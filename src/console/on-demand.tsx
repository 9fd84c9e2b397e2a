import { signal } from '@preact/signals'

/** A part of the bundle that is fetched when a component first asks for it; that component is drawn again when it is there. */
export function onDemand<Module extends object>(
  load: () => Promise<Module>,
): () => Module | 'loading' | 'failed' {
  const state = signal<Module | 'loading' | 'failed'>('loading')
  let loading: Promise<unknown> | undefined
  return () => {
    loading ??= load().then(
      (module) => (state.value = module),
      () => (state.value = 'failed'),
    )
    return state.value
  }
}
