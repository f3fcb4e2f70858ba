# Prometheus alerts. `summary` describes the problem, and `runbook` links to the fix.
# `rabbitmq_detailed_*` come from the broker: scrape
# /metrics/detailed?family=queue_coarse_metrics&family=queue_consumer_count
groups:
  - name: queuey
    rules:
      - alert: QueueyJobsWaitLong
        expr: histogram_quantile(0.95, sum by (queue, le) (rate(queuey_job_queue_seconds_bucket[5m]))) > 60
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: 'Jobs of {{ $labels.queue }} wait {{ $value | humanizeDuration }} before they start'
          runbook: docs/operating/runbook.md#queueyjobswaitlong
      - alert: QueueyNothingEnds
        expr: sum by (queue) (rabbitmq_detailed_queue_messages_ready) > 0 and on (queue) sum by (queue) (queuey_worker_jobs{state="running"}) > 0 unless on (queue) sum by (queue) (increase(queuey_jobs_settled_total[5m])) > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: 'Jobs of {{ $labels.queue }} are waiting and running, but none has finished for 15 minutes'
          runbook: docs/operating/runbook.md#queueynothingends
      # `increase` misses the first value of a new series, so a new series counts with its full value.
      - alert: QueueyJobsDie
        expr: sum by (queue, cause) ((queuey_jobs_settled_total{outcome="dead"} unless last_over_time(queuey_jobs_settled_total{outcome="dead"}[1d] offset 10m)) or increase(queuey_jobs_settled_total{outcome="dead"}[10m])) > 10
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} jobs of {{ $labels.queue }} were dead-lettered in 10 minutes: {{ $labels.cause }}'
          runbook: docs/operating/runbook.md#queueyjobsdie
      - alert: QueueyJobDied
        expr: sum by (queue, cause) ((queuey_jobs_settled_total{outcome="dead"} unless last_over_time(queuey_jobs_settled_total{outcome="dead"}[1d] offset 10m)) or increase(queuey_jobs_settled_total{outcome="dead"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.queue }} has new dead letters: {{ $labels.cause }}'
          runbook: docs/operating/runbook.md#queueyjobdied
      - alert: QueueyBrokerTakesNoMessages
        expr: max by (instance, role) (queuey_connection_blocked) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The broker blocks publishes from {{ $labels.instance }}: it is short of memory or disk'
          runbook: docs/operating/runbook.md#queueybrokertakesnomessages
      - alert: QueueyNotConnected
        expr: min by (instance, role) (queuey_connection_up) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has no connection to the broker'
          runbook: docs/operating/runbook.md#queueynotconnected
      - alert: QueueyNobodyConsumes
        expr: label_replace(rabbitmq_detailed_queue_consumers == 0 and on (queue, vhost) rabbitmq_detailed_queue_messages_ready{queue!~".*\\.(dead|parked|deferred\\..*|delay\\..*|s\\d+\\.\\d+\\.state|shard-counts|cron|rate-permits|control|control\\..*)"} > 0, "owner", "$1", "queue", "(.*?)(\\.s\\d+\\.\\d+)?") unless on (owner) label_replace(max by (queue) (queuey_paused) == 1, "owner", "$1", "queue", "(.*)")
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Jobs wait on {{ $labels.queue }}, and no worker consumes it'
          runbook: docs/operating/runbook.md#queueynobodyconsumes
      # A slow rate stalls its queue by design.
      - alert: QueueyQueueStalled
        expr: max by (instance, queue, reason) (queuey_queue_stalled{reason!="rate"}) == 1
        for: 2m
        labels: { severity: '{{ if eq $labels.reason "layer" "shard" }}warning{{ else }}critical{{ end }}' }
        annotations:
          summary: '{{ $labels.instance }} has jobs of {{ $labels.queue }} and starts none: {{ $labels.reason }}'
          runbook: docs/operating/runbook.md#queueyqueuestalled
      - alert: QueueySettlementsFail
        expr: sum by (queue, reason) ((queuey_settle_failures_total unless last_over_time(queuey_settle_failures_total[1d] offset 10m)) or increase(queuey_settle_failures_total[10m])) > 10
        labels: { severity: warning }
        annotations:
          summary: 'Jobs of {{ $labels.queue }} could not be settled and will run again: {{ $labels.reason }}'
          runbook: docs/operating/runbook.md#queueysettlementsfail
      - alert: QueueyWaitsAreLate
        expr: histogram_quantile(0.95, sum by (queue, kind, le) (rate(queuey_job_hold_late_seconds_bucket[5m]))) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Delayed jobs of {{ $labels.queue }} ({{ $labels.kind }}) are delivered {{ $value | humanizeDuration }} late'
          runbook: docs/operating/runbook.md#queueywaitsarelate
      # Every relay reports the same rows, so the outbox rules use `max`.
      - alert: QueueyOutboxLate
        expr: max by (job, scope, queue) (queuey_outbox_rows{state="late"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} outbox rows for {{ $labels.queue }} are due, and have not reached the broker'
          runbook: docs/operating/runbook.md#queueyoutboxlate
      - alert: QueueyOutboxSetAside
        expr: max by (job, scope, queue) (queuey_outbox_rows{state="set_aside"}) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} outbox rows for {{ $labels.queue }} are set aside, and wait for an operator'
          runbook: docs/operating/runbook.md#queueyoutboxsetaside
      # `resets` counts how often a series has fallen.
      - alert: QueueyHeldJobsWait
        expr: max by (job, scope, queue) (queuey_outbox_rows{state="held"}) > 0 unless max by (job, scope, queue) (resets(queuey_outbox_rows{state="held"}[5m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanize }} jobs of {{ $labels.queue }} wait for the limits of their keys, and their number does not fall'
          runbook: docs/operating/runbook.md#queueyheldjobswait
      # The gauges keep their last values while a relay can't read its database.
      - alert: QueueyRelayFails
        expr: sum by (instance) (increase(queuey_outbox_errors_total{error="database"}[5m])) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'The relay of {{ $labels.instance }} cannot use its database'
          runbook: docs/operating/runbook.md#queueyrelayfails
      - alert: QueueyRelayMissing
        expr: count by (job, scope) (last_over_time(queuey_outbox_lag_seconds[1d])) unless count by (job, scope) (queuey_outbox_lag_seconds)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'No relay of {{ $labels.job }} reports any more, so its outbox may be filling up'
          runbook: docs/operating/runbook.md#queueyrelaymissing
