/** Numbers and times as the console writes them. */

/** The first use of `toLocaleString` would hold up the first picture while it loads its tables. */
export const count = (value: number): string =>
  String(Math.round(value)).replace(/\B(?=(\d{3})+$)/g, ',')
export const milliseconds = (value: number): string =>
  value < 0.05 && value > 0 ? '< 0.1' : value.toFixed(1)
export const figure = (valueMs: number | null | undefined): string =>
  typeof valueMs === 'number' ? milliseconds(valueMs) : '–'
export const share = (value: number): string => `${Math.floor(value * 100)} %`

/** The time of day in UTC, so that two people on the phone read the same. */
export const clock = (atMs: number): string => new Date(atMs).toISOString().slice(11, 19)

/** With its date when that is not today's, since a wall is left alone for days. */
export const moment = (atMs: number, nowMs: number): string =>
  dateOf(atMs) === dateOf(nowMs) ? clock(atMs) : `${dateOf(atMs)} ${clock(atMs)}`
const dateOf = (atMs: number): string => new Date(atMs).toISOString().slice(0, 10)

export const bytes = (value: number): string => {
  const mebibytes = value / 2 ** 20
  return mebibytes < 1_024 ? `${count(mebibytes)} MiB` : `${(mebibytes / 1_024).toFixed(1)} GiB`
}

const smallNumbers = ['No', 'One', 'Two', 'Three', 'Four', 'Five', 'Six', 'Seven', 'Eight', 'Nine']

/** A number at the beginning of a sentence. */
export const spelled = (value: number): string => smallNumbers[value] ?? count(value)
