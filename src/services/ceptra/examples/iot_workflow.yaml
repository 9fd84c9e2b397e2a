# Devices that run hot or go silent, gateways that slow down, and keys that are tried too often.
bundle:
  name: iot_workflow
  def_version: 1
  lane_domains:
    device: { max_per_partition: 20000 }
    gateway: { max_per_partition: 200 }
workflow:
  name: iot_workflow
  phases:
    - name: readings
      type: source.events
      options:
        when: headers.type == "device.reading"
        labels:
          device: payload.device_id
          gateway: payload.gateway_id
        samples:
          temperature: payload.temperature_c
          latency: payload.latency_ms
          rejected: has(payload.auth) && payload.auth == "rejected"
    - name: now
      type: aggregate.promql
      options:
        window: 30s
        queries:
          temperature: { expression: 'avg by (device) (avg_over_time(temperature[30s]))' }
          latency: { expression: 'max by (gateway) (quantile_over_time(0.95, latency[30s]))' }
          rejected: { expression: 'sum by (device) (count_over_time(rejected[30s]))' }
    - name: before
      type: aggregate.promql
      options:
        window: 15m
        queries:
          temperature: { expression: 'avg by (device) (avg_over_time(temperature[15m]))' }
    - name: judge
      type: classify.cel
      options:
        bindings:
          now: phase.now.metrics
          before: phase.before.metrics
        rules:
          - name: overheating_device
            when: now["temperature"].value > 80 && now["temperature"].value > before["temperature"].value + 5
            hold: 5m
            emit:
              channel: maintenance
              payload:
                device: labels.device
                temperature_c: now["temperature"].value
          - name: gateway_latency_regression
            when: now["latency"].has_value && now["latency"].value > 500
            hold: 5m
            labels: { severity: warning }
            annotations: { summary: '{{ labels.gateway }} takes {{ $value }} ms' }
            emit:
              channel: maintenance
              payload:
                gateway: labels.gateway
                latency_ms: now["latency"].value
          - name: silent_device
            absent: 15m
            by: [device]
            forget: 7d
            labels: { severity: warning }
            emit: { channel: maintenance }
          - name: sustained_heat
            when: now["temperature"].value > 70
            for: 5m
            labels: { severity: critical }
            emit: { channel: maintenance }
          - name: authentication_threat
            when: now["rejected"].value >= 5
            hold: 10m
            emit:
              channel: security
              payload:
                device: labels.device
                threat: '"repeated_rejection"'
