// Runs jobs side by side, and starts additional ones while the cores have nothing to do.

import os from 'node:os'
import { setTimeout as sleep } from 'node:timers/promises'

/** A new job needs a few seconds to reach its load, and a cluster's load comes in bursts. */
const sampleMs = 5_000
const busyShareMax = 0.65

/**
 * @typedef {object} PoolLimits
 * @property {number} atOnce how many jobs run at the same time, whatever the load
 * @property {number} [atOnceMax] how many may run while the cores are partly idle
 */

/**
 * @param {(() => Promise<void>)[]} jobs in the order in which they start
 * @param {PoolLimits} limits
 * @param {() => Promise<boolean>} hasIdleCores
 */
export async function runPool(jobs, { atOnce, atOnceMax = atOnce }, hasIdleCores = sampleLoad) {
  /** @type {Set<Promise<boolean>>} each resolves to false when its job has ended */
  const running = new Set()
  for (const job of jobs) {
    while (running.size >= atOnce) {
      const samples = running.size < atOnceMax ? [hasIdleCores()] : []
      if (await Promise.race([...running, ...samples])) break
    }
    const ended = job().then(() => {
      running.delete(ended)
      return false
    })
    running.add(ended)
  }
  await Promise.all(running)
}

/** @returns {() => number} gives the share of their time that the machine's cores have worked since this call */
export function measureLoad() {
  const start = processorTimes()
  return () => {
    const end = processorTimes()
    // Some systems list no cores; they count as busy.
    return end.total > start.total ? 1 - (end.idle - start.idle) / (end.total - start.total) : 1
  }
}

/** @returns {Promise<boolean>} */
async function sampleLoad() {
  const busyShare = measureLoad()
  await sleep(sampleMs, undefined, { ref: false })
  // A process that is confined to some of the cores cannot use the idle time of the others.
  return os.cpus().length <= os.availableParallelism() && busyShare() < busyShareMax
}

/** @returns {{ idle: number, total: number }} */
function processorTimes() {
  const cores = os.cpus().map(({ times }) => times)
  const sum = (numbers) => numbers.reduce((left, right) => left + right, 0)
  return { idle: sum(cores.map(({ idle }) => idle)), total: sum(cores.flatMap(Object.values)) }
}
