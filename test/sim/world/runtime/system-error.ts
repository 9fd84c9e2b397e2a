import { constants } from 'node:os'
import { getSystemErrorMap, getSystemErrorName } from 'node:util'

const descriptions = getSystemErrorMap()

/** The error of a failed system call, as Node.js reports it. For a number that libuv lacks, such as EDQUOT, the code is no name. */
export function systemError(
  name: keyof typeof constants.errno,
  syscall: string,
  path: string,
): NodeJS.ErrnoException {
  const errno = -constants.errno[name]
  const code = getSystemErrorName(errno)
  const message = `${code}: ${descriptions.get(errno)?.[1] ?? code}, ${syscall} '${path}'`
  return Object.assign(new Error(message), { code, errno, syscall, path })
}

export const isSystemError = (error: unknown): error is Error & { code: string; errno: number } =>
  error instanceof Error && 'syscall' in error
