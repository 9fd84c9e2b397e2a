/** Ten rules over five-minute windows: five by user, five over all, as a payment service would have them. */
export const bundle = `
bundle: {name: bench, def_version: 1, lane_domains: {user: {max_per_partition: 100000}}}
workflow:
  name: bench
  phases:
    - name: feed
      type: source.events
      options:
        labels: {user: payload.user, ok: payload.ok}
        samples: {amount: payload.amount}
    - name: w
      type: aggregate.promql
      options:
        queries:
          failures: {expression: 'sum by (user) (count_over_time(amount{ok="false"}[5m]))'}
          count: {expression: 'sum by (user) (count_over_time(amount[5m]))'}
          largest: {expression: 'max by (user) (max_over_time(amount[5m]))'}
          total: {expression: 'sum by (user) (sum_over_time(amount[5m]))'}
          smallest: {expression: 'min by (user) (min_over_time(amount[5m]))'}
          all_failures: {expression: 'sum(count_over_time(amount{ok="false"}[5m]))'}
          all: {expression: 'sum(count_over_time(amount[5m]))'}
          all_total: {expression: 'sum(sum_over_time(amount[5m]))'}
          all_largest: {expression: 'max(max_over_time(amount[5m]))'}
          all_smallest: {expression: 'min(min_over_time(amount[5m]))'}
    - name: judge
      type: classify.cel
      options:
        bindings: {w: phase.w.metrics}
        rules:
          - {name: r1, when: 'payload.type == "login" && w["failures"].value > 1000'}
          - {name: r2, when: 'w["all"].value >= 100 && w["all_failures"].value / w["all"].value > 0.9'}
          - {name: r3, when: 'payload.country == "US" && payload.amount > 1000.0'}
          - {name: r4, when: 'payload.user == "u7" && w["largest"].value > 1000'}
          - {name: r5, when: 'w["total"].value > 1000000000'}
          - {name: r6, when: 'payload.amount > 1000 * w["smallest"].value + 10000'}
          - {name: r7, when: 'payload.type == "logout"'}
          - {name: r8, when: 'w["all_total"].value >= 1e15'}
          - {name: r9, when: '!payload.ok && w["count"].value > 1000000'}
          - {name: r10, when: 'w["all_largest"].value - w["all_smallest"].value > 1000'}
`

const users = 1_000

/** A line for each payment. A hundred of them come in a millisecond, as they do at the rate that is aimed at. */
export function makeLine(number: number): string {
  const pick = (count: number, salt: number): number =>
    (Math.imul(number + salt, 0x9e3779b1) >>> 0) % count
  return JSON.stringify({
    id: `e${number}`,
    source: `web-${number % 50}`,
    time: 1_700_000_000_000 + Math.floor(number / 100),
    type: number % 3 === 0 ? 'pay' : 'login',
    user: `u${pick(users, 1)}`,
    ok: pick(10, 2) !== 0,
    amount: pick(10_000, 3) / 100 + 1,
    country: ['US', 'DE', 'FR', 'IT'][number % 4],
  })
}
