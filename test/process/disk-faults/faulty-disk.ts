import { execFileSync } from 'node:child_process'
import { closeSync, openSync, readFileSync, realpathSync, writeFileSync, writeSync } from 'node:fs'
import path from 'node:path'

import { packageRoot } from '../../house/project.js'
import type { Environment } from '../../releases/build.js'
import { findProgram } from '../../support/find-program.js'

export const needsOfFaultyDisk = 'Linux and gcc'
export const hasFaultyDisk = process.platform === 'linux' && findProgram('gcc') !== null

export type Call = 'create' | 'write' | 'resize' | 'sync' | 'rename' | 'remove'

/** In the order of `Error` in faulty-disk.c.
 *  - `EIO`: one call fails. If it is a sync, the unsynced pages are gone at once.
 *  - `EIO-cached`: one sync fails, and its pages can be read until the process exits.
 *  - `EIO-lasting`: all such calls fail until `heal`.
 *  - `full`: the call fails with ENOSPC, and until `heal` so does every call that needs space. */
const errors = ['EIO', 'EIO-cached', 'EIO-lasting', 'full'] as const
const states = ['healthy', 'tracing', 'armed', 'hit'] as const

export interface FileCall {
  /** Relative to the node's data directory. In a fault, `*` stands for any characters. */
  readonly file: string
  readonly call: Call
}

export interface Fault extends FileCall {
  readonly error: (typeof errors)[number]
}

const controlBytes = 256
const [callOffset, patternOffset] = [2, 16]

/** The disk under one node's data directory, whose calls a test can list and fail. */
export class FaultyDisk {
  /** The variables that put a process on this disk. */
  readonly environment: Environment
  readonly #control: string
  readonly #trace: string

  /** @param directory the cluster's, which takes the library and its files. @param name the node's data directory within it. */
  constructor(directory: string, name: string) {
    const library = path.join(directory, `${name}.disk.so`)
    const source = path.join(packageRoot, 'test/process/disk-faults/faulty-disk.c')
    execFileSync('gcc', ['-shared', '-fPIC', '-o', library, source, '-ldl'])
    this.#control = path.join(directory, `${name}.disk-control`)
    this.#trace = path.join(directory, `${name}.disk-trace`)
    writeFileSync(this.#control, Buffer.alloc(controlBytes))
    this.environment = {
      // CI preloads a library that skips syncs.
      LD_PRELOAD: [library, process.env['LD_PRELOAD']].filter(Boolean).join(':'),
      UV_USE_IO_URING: '0',
      FAULTY_DISK_ROOT: path.join(realpathSync(directory), name),
      FAULTY_DISK_CONTROL: this.#control,
      FAULTY_DISK_TRACE: this.#trace,
    }
  }

  /** Whether a call has failed since `arm`. */
  get isHit(): boolean {
    return states[readFileSync(this.#control).readUInt8()] === 'hit'
  }

  /** @returns the calls that the node has made during some work. */
  async trace(work: () => Promise<unknown>): Promise<FileCall[]> {
    writeFileSync(this.#trace, '')
    this.#enter('tracing')
    await work().finally(() => this.heal())
    const lines = new Set(readFileSync(this.#trace, 'utf8').split('\n').slice(0, -1))
    return [...lines].map((line) => {
      const [call, ...words] = line.split(' ')
      return { call: call as Call, file: words.join(' ') }
    })
  }

  /** Lets the next matching call fail. */
  arm({ file, call, error }: Fault): void {
    const control = Buffer.alloc(controlBytes)
    control.writeUInt8(errors.indexOf(error), 1)
    control.write(call, callOffset)
    control.write(file, patternOffset)
    this.#overwrite(control)
    this.#enter('armed')
  }

  heal(): void {
    this.#enter('healthy')
  }

  #enter(state: (typeof states)[number]): void {
    this.#overwrite(Buffer.of(states.indexOf(state)))
  }

  /** The node has the file mapped, so it must keep its length. */
  #overwrite(bytes: Buffer): void {
    const descriptor = openSync(this.#control, 'r+')
    writeSync(descriptor, bytes)
    closeSync(descriptor)
  }
}
