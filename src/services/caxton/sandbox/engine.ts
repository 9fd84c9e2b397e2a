import build from '@jitl/quickjs-wasmfile-release-sync'
import { newQuickJSWASMModuleFromVariant, newVariant } from 'quickjs-emscripten-core'
import type { QuickJSSyncVariant, QuickJSWASMModule } from 'quickjs-emscripten-core'

const pageBytes = 64 * 1024
/** The pages that the build of QuickJS declares. */
const pages = { initial: 256, maximum: 32_768 }
/** Its stack and its static data. */
const ownBytes = 6 * 1024 * 1024

/** The memory of an engine. QuickJS in WebAssembly applies its own limit to each allocation and not to their sum, so the sum is
 *  bounded here. */
class BoundedMemory extends WebAssembly.Memory {
  /** What the agents in the engine may use together. */
  grantedBytes = 0

  override grow(count: number): number {
    if (this.buffer.byteLength + count * pageBytes > ownBytes + this.grantedBytes)
      throw new RangeError('out of memory')
    return super.grow(count)
  }
}

/** QuickJS for agents that trust each other; they share its memory, not their objects. */
export interface Engine {
  readonly quickJs: QuickJSWASMModule
  readonly memory: { grantedBytes: number }
}

export async function loadEngine(): Promise<Engine> {
  const memory = new BoundedMemory(pages)
  // The package declares the types of its CommonJS form.
  const variant = newVariant(build as unknown as QuickJSSyncVariant, { wasmMemory: memory })
  return { quickJs: await newQuickJSWASMModuleFromVariant(variant), memory }
}
