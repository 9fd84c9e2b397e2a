import { InvalidArgumentError } from 'commander'

/** Reads the value of an option that counts something. */
export const countUpTo =
  (most: number) =>
  (text: string): number => {
    const value = Number(text)
    if (Number.isInteger(value) && value >= 1 && value <= most) return value
    throw new InvalidArgumentError(`It is a whole number from 1 to ${most}.`)
  }
