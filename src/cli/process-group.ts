/** Starts a user's command in a process group of its own, so that all of its processes can be signalled together. */
import { spawn } from 'node:child_process'
import type { ChildProcess } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, fstatSync, readFileSync } from 'node:fs'
import { constants } from 'node:os'
import type { Duplex } from 'node:stream'
import { isatty } from 'node:tty'

export interface UserCommand {
  readonly file: string
  readonly args: readonly string[]
}

export interface ProcessGroup {
  readonly id: number
  /** What to pass to `kill` if this process dies, in order. A negative number is a group. */
  readonly killTargets: readonly number[]
  /** The command's exit code as a shell reports it. */
  readonly exited: Promise<number>
  /** Lets the command begin, if it has not yet. */
  begin(): void
}

/** Node.js can only make a group together with a session, which has no terminal. A shell with job control makes just the group, gives it
 *  the terminal, and returns the terminal when it exits. The job reports its id on descriptor 3 and waits there for permission to begin.
 *  The trap keeps the shell alive after Ctrl-C, and the loop resumes a job that stops itself. */
const foregroundScript = `
trap : INT QUIT
set -m
exec 4>&2 2>/dev/null
/bin/sh -c 'trap "" TSTP; echo $$ >&3; read -r _ <&3 && exec "$@" 2>&4 3>&- 4>&-' clustor "$@"
code=$?
while kill -0 %1; do fg %1 >/dev/null; code=$?; done
exit $code`

/** Waits on descriptor 3 for permission to begin, so that the command never runs before its watchdog. */
const waitingScript = 'read -r _ <&3 && exec "$@" 3<&-'

/** @throws (by rejection) the system's error if nothing could be started. */
export function startGroup(command: UserCommand, env: NodeJS.ProcessEnv): Promise<ProcessGroup> {
  if (ownsTerminal()) return startInForeground(command, env)
  return canUseShell(env) ? startInSession(command, env) : startAtOnce(command, env)
}

/** A shell may drop the variables whose names it cannot use itself. */
const canUseShell = (env: NodeJS.ProcessEnv): boolean =>
  existsSync('/bin/sh') && Object.keys(env).every((name) => /^[a-z_]\w*$/i.test(name))

/** Whether the terminal can be given away. Another process of a pipeline, such as a pager, may need it. */
function ownsTerminal(): boolean {
  if (!isatty(0)) return false
  try {
    if ([fstatSync(1), fstatSync(2)].some((file) => file.isFIFO() || file.isSocket())) return false
    // See proc_pid_stat(5). The fields follow the program's name in parentheses.
    const stat = readFileSync('/proc/self/stat', 'utf8')
    const [, , group, , , foregroundGroup] = stat.slice(stat.lastIndexOf(')') + 2).split(' ')
    return group === foregroundGroup
  } catch {
    return false
  }
}

async function startInSession(
  { file, args }: UserCommand,
  env: NodeJS.ProcessEnv,
): Promise<ProcessGroup> {
  const shell = spawn('/bin/sh', ['-c', waitingScript, 'clustor', file, ...args], {
    env,
    stdio: ['inherit', 'inherit', 'inherit', 'pipe'],
    detached: true,
  })
  const id = await pidOf(shell)
  // A shell that was killed has closed its end, which its exit code reports.
  const channel = (shell.stdio[3] as Duplex).on('error', () => undefined)
  return { id, killTargets: [-id], exited: exitCodeOf(shell), begin: () => channel.end('\n') }
}

async function startAtOnce(
  { file, args }: UserCommand,
  env: NodeJS.ProcessEnv,
): Promise<ProcessGroup> {
  const child = spawn(file, args, { env, stdio: 'inherit', detached: true })
  const id = await pidOf(child)
  return { id, killTargets: [-id], exited: exitCodeOf(child), begin: () => undefined }
}

async function startInForeground(
  { file, args }: UserCommand,
  env: NodeJS.ProcessEnv,
): Promise<ProcessGroup> {
  const shell = spawn('/bin/sh', ['-c', foregroundScript, 'clustor', file, ...args], {
    env,
    stdio: ['inherit', 'inherit', 'inherit', 'pipe'],
  })
  const shellPid = await pidOf(shell)
  const exited = exitCodeOf(shell)
  // A job that was interrupted has closed its end, which its exit code reports.
  const channel = (shell.stdio[3] as Duplex).on('error', () => undefined)
  const id = await new Promise<number>((resolve, reject) => {
    channel.once('data', (line) => resolve(Number(line)))
    channel.once('close', () => reject(new Error('/bin/sh did not start it')))
  })
  // The shell dies first, or it would take the terminal from the user's own shell.
  return { id, killTargets: [shellPid, -id], exited, begin: () => channel.end('\n') }
}

async function pidOf(child: ChildProcess): Promise<number> {
  if (child.pid !== undefined) return child.pid
  const [error] = (await once(child, 'error')) as [Error]
  throw error
}

async function exitCodeOf(child: ChildProcess): Promise<number> {
  const [code, signal] = (await once(child, 'exit')) as [number, null] | [null, NodeJS.Signals]
  return signal === null ? code : 128 + constants.signals[signal]
}
