import { constants } from 'node:os'
import { getSystemErrorMap } from 'node:util'

const descriptions = getSystemErrorMap()

/** The error of a failed system call, as Node.js reports it. */
export function systemError(
  code: keyof typeof constants.errno,
  syscall: string,
  path: string,
): NodeJS.ErrnoException {
  const errno = -constants.errno[code]
  const message = `${code}: ${descriptions.get(errno)?.[1]}, ${syscall} '${path}'`
  return Object.assign(new Error(message), { code, errno, syscall, path })
}

export const isSystemError = (error: unknown): error is Error & { code: string; errno: number } =>
  error instanceof Error && 'syscall' in error
