/** A bundle with one alert for a user whose logins fail. */
export const watchBundle = ({ version = 1, least = 10, hold = '1h', url = '' } = {}): string => `
bundle: {name: watch, def_version: ${version}}
workflow:
  name: watch
  phases:
    - name: feed
      type: source.events
      options: {labels: {user: payload.user}, samples: {failures: payload.failed}}
    - name: hour
      type: aggregate.promql
      options: {queries: {failures: {expression: 'sum by (user) (count_over_time(failures[1h]))'}}}
    - name: judge
      type: classify.cel
      options:
        bindings: {hour: phase.hour.metrics}
        rules:
          - name: many_failures
            when: hour["failures"].value >= ${least}
            hold: ${hold}
            emit: {channel: security, payload: {user: labels.user, failures: 'hour["failures"].value'}}
    ${url === '' ? '' : `- {name: out, type: sink.http, options: {channel: security, url: "${url}"}}`}
`

let made = 0

/** So many failed logins of each user, as lines. The four users that it has by default go to four partitions, or to both of two. */
export const failures = (
  count: number,
  users: readonly string[] = ['u0', 'u1', 'u2', 'u3'],
): string[] =>
  Array.from({ length: count }, () => users)
    .flat()
    .map((user) =>
      JSON.stringify({
        id: `e${made++}`,
        time: Date.now(),
        partitionkey: user,
        user,
        failed: true,
      }),
    )
