/** Runs ava tests in virtual time, on a disk and sockets in memory. Import this in place of `ava`, before the engine.
 *
 *  Such a test never waits for a timer, repeats exactly, and fails if it leaves a timer running.
 *  HTTP, TLS, threads and child processes are not simulated.
 *  `WORLD_SEED=N` gives every test other latencies and election timeouts. */
import './runtime/install.js'

import { mkdirSync } from 'node:fs'
import { tmpdir } from 'node:os'

import ava from 'ava'
import type { ExecutionContext } from 'ava'

import { lastTimer } from './runtime/exit.js'
import { World } from './runtime/world.js'

const seed = Number(process.env['WORLD_SEED'] ?? 1)
/** A test that waits for ever would otherwise keep a core busy. */
const virtualMsMax = 10 * 60_000

export function test(title: string, run: (t: ExecutionContext) => unknown): void {
  ava.serial(title, (t) =>
    World.run(seed, async (world) => {
      mkdirSync(tmpdir(), { recursive: true })
      setTimeout(
        () => world.main.fail(new Error('timed out in virtual time')),
        virtualMsMax,
      ).unref()
      // ava would run these after the world has ended.
      const teardowns: (() => unknown)[] = []
      const teardown = { value: (step: () => unknown) => teardowns.unshift(step) }
      let hasEnded = false
      const passed = { get: () => hasEnded && t.passed }
      try {
        await run(Object.create(t, { teardown, passed }) as ExecutionContext)
        hasEnded = true
      } finally {
        for (const step of teardowns) await step()
      }
      await lastTimer(world.main)
    }),
  )
}
