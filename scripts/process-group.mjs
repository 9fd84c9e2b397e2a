// Time limits for commands.

import { spawnSync } from 'node:child_process'

/** The groups that are running. Ctrl-C does not reach them, so this process ends them before it exits. */
const groups = new Set()
const signals = ['SIGINT', 'SIGTERM', 'SIGHUP']

/**
 * Kills a detached child and its process group when its time is up. What the child leaves running is killed when it exits.
 * @param {import('node:child_process').ChildProcess} child
 * @param {number} secondsMax
 * @param {() => void} onLimit
 */
export function limitGroup(child, secondsMax, onLimit) {
  if (groups.size === 0) for (const signal of signals) process.on(signal, interrupt)
  groups.add(child.pid)
  const timer = setTimeout(() => {
    onLimit()
    killGroup(child.pid)
    // A process that has left the group may still hold the pipes.
    child.stdout.destroy()
    child.stderr.destroy()
  }, secondsMax * 1000)
  child.once('exit', () => killGroup(child.pid))
  child.once('close', () => {
    clearTimeout(timer)
    groups.delete(child.pid)
    if (groups.size === 0) for (const signal of signals) process.off(signal, interrupt)
  })
}

/**
 * Kills a child that has printed nothing for a while.
 * @param {import('node:child_process').ChildProcess} child
 * @param {number} secondsMax
 * @param {() => void} onLimit
 */
export function limitSilence(child, secondsMax, onLimit) {
  const timer = setTimeout(() => {
    onLimit()
    child.kill('SIGKILL')
    // Its own children may still hold the pipes.
    child.stdout.destroy()
    child.stderr.destroy()
  }, secondsMax * 1000)
  for (const stream of [child.stdout, child.stderr]) stream.on('data', () => timer.refresh())
  child.once('close', () => clearTimeout(timer))
}

function interrupt() {
  for (const pid of groups) killGroup(pid)
  process.exit(130)
}

/** @param {number} pid of the group's leader */
function killGroup(pid) {
  try {
    process.kill(-pid, 'SIGKILL')
  } catch (error) {
    if (error.code !== 'ESRCH') throw error
  }
  // tini moves its command to another group, which stays in the session of the detached child.
  spawnSync('pkill', ['-KILL', '-s', String(pid)])
}
