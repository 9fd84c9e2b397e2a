import { currentWorld } from './world.js'
import type { World } from './world.js'

/** Replaces a function while a world runs. Between worlds the original is called. */
export function replace(
  target: object,
  name: string,
  simulated: (world: World, ...given: never[]) => unknown,
): void {
  const original = Reflect.get(target, name) as (...given: never[]) => unknown
  const replacement = (...given: never[]): unknown => {
    const world = currentWorld()
    return world === null ? original.apply(target, given) : simulated(world, ...given)
  }
  Object.defineProperty(target, name, {
    value: Object.assign(replacement, original),
    configurable: true,
    enumerable: true,
    writable: true,
  })
}

/** Runs a blocking call after a delay, as the thread pool of Node.js would.
 *
 *  The promise is rejected if the process ends first. Module-level state that waits for it, such as the queue of `replaceFile`,
 *  would otherwise block the next process. */
export function inThreadPool<Result>(
  world: World,
  delayMs: number,
  call: () => Result | Promise<Result>,
): Promise<Result> {
  const process = world.current
  if (!process.isAlive) return Promise.reject(processEnded())
  return new Promise<Result>((resolve, reject) => {
    const forget = process.onExit(() => reject(processEnded()))
    const run = (): void => {
      forget()
      // The executor turns an exception into a rejection.
      resolve(new Promise<Result>((inner) => inner(call())))
    }
    world.scheduler.after(delayMs, process, () => process.machine.disk.whenResponsive(run))
  })
}

const processEnded = (): Error => new Error('the simulated process has ended')
