/** A latency with three significant digits: `87.3 µs`, `1.25 ms`, `2 s`. */
export function formatLatency(us: number): string {
  const rounded = Number(us.toPrecision(3))
  if (rounded < 1e3) return `${rounded} µs`
  return rounded < 1e6 ? `${rounded / 1e3} ms` : `${rounded / 1e6} s`
}
