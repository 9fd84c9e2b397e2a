# Passwords that are tried out, and hosts that behave as if somebody else had them.
bundle:
  name: security_workflow
  def_version: 1
  lane_domains:
    user: { max_per_partition: 50000 }
    address: { max_per_partition: 50000 }
    host: { max_per_partition: 5000 }
workflow:
  name: security_workflow
  phases:
    - name: logins
      type: source.events
      options:
        when: headers.type == "auth.login"
        labels:
          user: payload.user
          address: payload.address
          outcome: payload.outcome
        samples:
          logins: 'true'
    - name: processes
      type: source.events
      options:
        when: headers.type == "host.process"
        labels:
          host: payload.host
        samples:
          suspicious: payload.image.matches("(?i)(mimikatz|psexec|nc)(\\.exe)?$")
          outbound_bytes: payload.outbound_bytes
    - name: short
      type: aggregate.promql
      options:
        window: 60s
        queries:
          denied:
            { expression: 'sum by (address) (count_over_time(logins{outcome="DENIED"}[60s]))' }
          users:
            {
              expression: 'sum by (address) (distinct_over_time(user, logins{outcome="DENIED"}[60s]))',
            }
    - name: long
      type: aggregate.promql
      options:
        window: 1h
        queries:
          suspicious: { expression: 'sum by (host) (count_over_time(suspicious[1h]))' }
          outbound: { expression: 'sum by (host) (sum_over_time(outbound_bytes[1h]))' }
    - name: judge
      type: classify.cel
      options:
        bindings:
          short: phase.short.metrics
          long: phase.long.metrics
        rules:
          - name: credential_stuffing_cluster
            when: headers.type == "auth.login" && short["denied"].value >= 20 && short["users"].value >= 10
            hold: 10m
            emit:
              channel: soc
              payload:
                address: labels.address
                users: short["users"].value
          - name: login_after_lockout
            by: [user]
            sequence:
              within: 10m
              steps:
                - labels.outcome == "DENIED"
                - labels.outcome == "LOCKED"
                - labels.outcome == "OK"
            labels: { severity: critical }
            emit: { channel: soc }
          - name: host_compromise_candidate
            when: headers.type == "host.process" && long["suspicious"].value >= 2 && long["outbound"].value > 1000000000
            hold: 1h
            emit:
              channel: soc
              payload:
                host: labels.host
                outbound_bytes: long["outbound"].value
