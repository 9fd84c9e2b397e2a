/** Runs the plans that it is sent, one after the other, in a thread of `npm run sim:world`. */
import './runtime/install.js'

import { parentPort } from 'node:worker_threads'

import type { WorldPlan } from './plan.js'
import { runWorld } from './run-world.js'

// Errors are created by the thousand, and only their messages are shown.
Error.stackTraceLimit = 0

// eslint-disable-next-line @typescript-eslint/no-misused-promises -- A rejection ends the thread, and the pool reports it.
parentPort!.on('message', async (plan: WorldPlan) => parentPort!.postMessage(await runWorld(plan)))
