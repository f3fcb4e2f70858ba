# Prometheus alerts. `summary` describes the problem, and `runbook` links to the fix.
# `rabbitmq_detailed_*` come from the broker: scrape
# /metrics/detailed?family=queue_coarse_metrics&family=queue_consumer_count
groups:
  - name: queuey
    rules:
      # The summary queries the job type, because a label that changes would restart the alert. It names no type
      # while the queue has free slots.
      - alert: QueueyQueueBehind
        expr: max by (queue) (queuey_queue_wait_seconds > queuey_queue_start_within_seconds)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: >-
            Jobs of {{ $labels.queue }} wait {{ $value | humanizeDuration }}, which is longer than its start_within
            {{- with printf "topk(1, sum by (job_type) (sum_over_time(queuey_jobs_running{queue=%[1]q}[5m])) > 0) unless on () max(avg_over_time(queuey_queue_slots_full{queue=%[1]q}[5m])) < 0.5" $labels.queue | query -}}
            ; {{ . | first | label "job_type" }} uses the most slots{{ end }}
          runbook: docs/operating/runbook.md#jobs-are-late
      # If such waits are normal for a queue, give it a `start_within`, because the alert skips queues that have one.
      - alert: QueueyJobsWaitLong
        expr: |
          histogram_quantile(0.95, sum by (queue, le) (rate(queuey_job_queue_seconds_bucket[5m]))) > 60
          unless on (queue) queuey_queue_start_within_seconds
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: >-
            Jobs of {{ $labels.queue }} wait {{ $value | humanizeDuration }} before they start
            {{- with printf "topk(1, sum by (job_type) (sum_over_time(queuey_jobs_running{queue=%[1]q}[5m])) > 0) unless on () max(avg_over_time(queuey_queue_slots_full{queue=%[1]q}[5m])) < 0.5" $labels.queue | query -}}
            ; {{ . | first | label "job_type" }} uses the most slots{{ end }}
          runbook: docs/operating/runbook.md#jobs-are-late
      # Retries, requeues and dead letters are no progress, because hanging handlers cause them too.
      # The label `shard` keeps the series distinct while shards get the name of their queue.
      # The alert means that handlers hang or fail, so check the services that they call. If your jobs normally take that long, raise `for`.
      - alert: QueueyNothingEnds
        expr: |
          sum by (queue) (
            label_replace(label_replace(rabbitmq_detailed_queue_messages_ready, "shard", "$1", "queue", "(.*)"), "queue", "$1", "queue", "(.*)\\.s\\d+\\.\\d+")
            or queuey_worker_jobs{state="waiting"}
          ) > 0
          and on (queue) max_over_time(queuey_worker_jobs{state="running"}[2m]) > 0
          unless on (queue) increase(queuey_jobs_settled_total{outcome=~"succeeded|deferred|discarded|cancelled"}[5m]) > 0
        for: 15m
        labels: { severity: critical }
        annotations:
          summary: >-
            Jobs of {{ $labels.queue }} are waiting and running, but none has succeeded for 15 minutes
            {{- with printf "topk(1, sum by (job_type) (sum_over_time(queuey_jobs_running{queue=%[1]q}[5m])) > 0) unless on () max(avg_over_time(queuey_queue_slots_full{queue=%[1]q}[5m])) < 0.5" $labels.queue | query -}}
            ; {{ . | first | label "job_type" }} uses the most slots{{ end }}
          runbook: docs/operating/runbook.md#jobs-are-late
      - alert: QueueyJobTypeFails
        expr: max by (queue, job_type) (queuey_job_type_failing) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Jobs of the type {{ $labels.job_type }} on {{ $labels.queue }} keep failing'
          runbook: docs/operating/runbook.md#jobs-fail
      # `increase` misses the first value of a new series, so a new series counts with its full value.
      - alert: QueueyJobsDie
        expr: sum by (queue, cause) ((queuey_jobs_settled_total{outcome="dead"} unless last_over_time(queuey_jobs_settled_total{outcome="dead"}[1d] offset 10m)) or increase(queuey_jobs_settled_total{outcome="dead"}[10m])) > 10
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} jobs of {{ $labels.queue }} were dead-lettered in 10 minutes: {{ $labels.cause }}'
          runbook: docs/operating/runbook.md#many-jobs-have-died
      # The alert misses malformed messages and the broker's own dead letters.
      - alert: QueueyJobDied
        expr: sum by (queue, cause) ((queuey_jobs_settled_total{outcome="dead"} unless last_over_time(queuey_jobs_settled_total{outcome="dead"}[1d] offset 10m)) or increase(queuey_jobs_settled_total{outcome="dead"}[10m])) > 0
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.queue }} has new dead letters: {{ $labels.cause }}'
          runbook: docs/operating/dead-letters.md#causes
      # The series of such a worker end with each crash, so the rule remembers them.
      # Lost connections can fire this alert too. Before RabbitMQ 4.3, so can deploys. The alert ends ten minutes after the last such run.
      - alert: QueueyJobKillsWorkers
        expr: max by (queue, job_type) (max_over_time(queuey_jobs_running_redelivered[10m])) > 0
        labels: { severity: critical }
        annotations:
          summary: 'A job of the type {{ $labels.job_type }} on {{ $labels.queue }} keeps being redelivered, and may be killing its workers: run queuey doctor, or search their logs for "redelivered run"'
          runbook: docs/operating/runbook.md#a-job-crashes-its-workers
      # Workers have dropped these jobs, so enqueue them again if you need them.
      - alert: QueueyJobsExpire
        expr: |
          sum by (queue, job_type) (
            (queuey_jobs_settled_total{outcome="expired"} unless last_over_time(queuey_jobs_settled_total{outcome="expired"}[1d] offset 10m))
            or increase(queuey_jobs_settled_total{outcome="expired"}[10m])
          ) > 0.05 * sum by (queue, job_type) (increase(queuey_jobs_settled_total[10m]))
        labels: { severity: warning }
        annotations:
          summary: 'Jobs of the type {{ $labels.job_type }} on {{ $labels.queue }} expire before they start'
          runbook: docs/operating/runbook.md#jobs-are-late
      # The alert misses failed inserts into the outbox.
      - alert: QueueyEnqueuesFail
        expr: sum by (queue, error_type) (increase(messaging_client_sent_messages_total{operation=~"enqueue|schedule|fire", error_type!=""}[5m])) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'Enqueues to {{ $labels.queue }} keep failing: {{ $labels.error_type }}'
          runbook: docs/reference/enqueueing.md#when-an-enqueue-fails
      - alert: QueueyBrokerTakesNoMessages
        expr: max by (instance, role) (queuey_connection_blocked) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'The broker blocks publishes from {{ $labels.instance }}: it is short of memory or disk'
          runbook: docs/operating/runbook.md#the-broker-blocks-publishers
      # The log of the process has the cause. The process reconnects by itself, unless it needs a new password.
      - alert: QueueyNotConnected
        expr: min by (instance, role) (queuey_connection_up) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: '{{ $labels.instance }} has no connection to the broker'
          runbook: docs/operating/troubleshooting.md#connecting
      # Covers these queues, with their shards and intake queues:
      # - queues that a worker or a producer has reported in its metrics within a day;
      # - queues that have one of queuey's auxiliary queues, such as `{queue}.dead` or a delay level;
      # - sources from which a worker of the last week has moved a message with a timestamp.
      # It ignores paused and parked queues.
      - alert: QueueyNobodyConsumes
        expr: |
          label_replace(
            rabbitmq_detailed_queue_consumers == 0
            and on (queue, vhost) rabbitmq_detailed_queue_messages_ready{queue!~".*\\.(dead|parked|deferred\\..*|delay\\..*|s\\d+\\.\\d+\\.state|shard-counts|former-names|cron|rate-permits|control|control\\..*)"} > 0,
            "owner", "$1", "queue", "(.*?)(\\.s\\d+\\.\\d+|\\.intake\\..+)?"
          )
          and on (owner) (
            label_replace(last_over_time(queuey_worker_jobs{state="running"}[1d]), "owner", "$1", "queue", "(.*)")
            or label_replace(last_over_time(queuey_intake_lag_seconds_count[7d]), "owner", "$1", "source", "(.*)")
            or label_replace(rabbitmq_detailed_queue_consumers, "owner", "$1", "queue", "(.*)\\.(dead|delay\\.\\d\\d|shard-counts|rate-permits)")
          )
          unless on (owner) label_replace(max by (queue) (queuey_paused) == 1, "owner", "$1", "queue", "(.*)")
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'Jobs wait on {{ $labels.queue }}, and no worker consumes it'
          runbook: docs/operating/runbook.md#a-queue-has-no-worker
      # `last_over_time` bridges a restart of all workers.
      # Handlers that keep returning `rate_limited` can fire this alert too.
      - alert: QueueyPausedLong
        expr: max by (queue) (last_over_time(queuey_paused[5m])) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: '{{ $labels.queue }} has been paused for over an hour'
          runbook: docs/operating/runbook.md#a-pause-was-forgotten
      # A slow rate stalls its queue by design.
      - alert: QueueyQueueStalled
        expr: max by (instance, queue, reason) (queuey_queue_stalled{reason!="rate"}) == 1
        for: 2m
        labels: { severity: '{{ if eq $labels.reason "layer" "pool" "shard" }}warning{{ else }}critical{{ end }}' }
        annotations:
          summary: '{{ $labels.instance }} has jobs of {{ $labels.queue }} and starts none: {{ $labels.reason }}'
          runbook: docs/operating/late-and-failing-jobs.md#a-queue-starts-no-jobs
      # Failed settlements are normal after a lost connection. Otherwise check the log, the permissions and the broker's queue limits.
      # A refused retry or dead letter counts only when the worker requeues its job.
      - alert: QueueySettlementsFail
        expr: sum by (queue, reason) ((queuey_settle_failures_total unless last_over_time(queuey_settle_failures_total[1d] offset 10m)) or increase(queuey_settle_failures_total[10m])) > 10
        labels: { severity: warning }
        annotations:
          summary: 'Jobs of {{ $labels.queue }} could not be settled and will run again: {{ $labels.reason }}'
          runbook: docs/operating/rabbitmq.md#other-broker-problems
      - alert: QueueyWaitsAreLate
        expr: histogram_quantile(0.95, sum by (queue, kind, le) (rate(queuey_job_hold_late_seconds_bucket[5m]))) > 10
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'Delayed jobs of {{ $labels.queue }} ({{ $labels.kind }}) are delivered {{ $value | humanizeDuration }} late'
          runbook: docs/operating/runbook.md#delayed-jobs-dont-arrive
      # A level's due jobs are neither ready nor unacknowledged. `resets` counts how often their number has fallen.
      # If the queue's delayed jobs arrive late, its levels are only slow, which `QueueyWaitsAreLate` reports.
      - alert: QueueyDelaysStuck
        expr: |
          (
            rabbitmq_detailed_queue_messages{queue=~".*\\.delay\\..*"} - rabbitmq_detailed_queue_messages_ready - rabbitmq_detailed_queue_messages_unacked
          ) > 0
          unless resets((
            rabbitmq_detailed_queue_messages{queue=~".*\\.delay\\..*"} - rabbitmq_detailed_queue_messages_ready - rabbitmq_detailed_queue_messages_unacked
          )[5m:30s]) > 0
          unless ignoring (owner) (
            label_replace(rabbitmq_detailed_queue_messages{queue=~".*\\.delay\\..*"}, "owner", "$1", "queue", "(.*)\\.delay\\..*")
            and on (owner) label_replace(
              histogram_quantile(0.95, sum by (queue, le) (rate(queuey_job_hold_late_seconds_bucket[5m]))) > 10, "owner", "$1", "queue", "(.*)"
            )
          )
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'The broker keeps {{ $value | humanize }} due jobs in {{ $labels.queue }}, and forwards none'
          runbook: docs/operating/runbook.md#delayed-jobs-dont-arrive
      # `last_over_time` bridges a change of the leader.
      - alert: QueueyScheduleStopped
        expr: max by (queue, schedule) (last_over_time(queuey_schedule_stopped[2m])) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'The schedule {{ $labels.schedule }} of {{ $labels.queue }} misses its runs, because the leading worker lacks it'
          runbook: docs/operating/runbook.md#a-schedule-has-stopped
      # The records of a queue's schedules are ready while no worker leads them. A tool that lists them consumes for a moment.
      - alert: QueueyNobodySchedules
        expr: |
          max_over_time(rabbitmq_detailed_queue_messages_ready{queue=~".*\\.cron"}[2m]) > 0
          and on (queue, vhost) avg_over_time(rabbitmq_detailed_queue_consumers[2m]) < 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: 'No worker fires the schedules in {{ $labels.queue }}'
          runbook: docs/operating/runbook.md#a-schedule-has-stopped
      # Every relay reports the same rows, so the outbox rules use `max`.
      - alert: QueueyOutboxLate
        expr: max by (job, scope, queue) (queuey_outbox_rows{state="late"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} outbox rows for {{ $labels.queue }} are due, and have not reached the broker'
          runbook: docs/operating/runbook.md#outbox-rows-are-late
      - alert: QueueyOutboxSetAside
        expr: max by (job, scope, queue) (queuey_outbox_rows{state="set_aside"}) > 0
        labels: { severity: critical }
        annotations:
          summary: '{{ $value | humanize }} outbox rows for {{ $labels.queue }} are set aside, and wait for an operator'
          runbook: docs/operating/runbook.md#outbox-rows-are-late
      # `resets` counts how often a series has fallen.
      # If your jobs normally take that long, raise `for`.
      - alert: QueueyHeldJobsWait
        expr: max by (job, scope, queue) (queuey_outbox_rows{state="held"}) > 0 unless max by (job, scope, queue) (resets(queuey_outbox_rows{state="held"}[5m])) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: '{{ $value | humanize }} jobs of {{ $labels.queue }} wait for the limits of their keys, and their number does not fall'
          runbook: docs/operating/runbook.md#one-customers-jobs-dont-start
      # The timeout of a hanging job restarts the gauge, by default every ten minutes.
      # If your jobs normally take that long, raise the threshold. The alert ends ten minutes after the repair.
      - alert: QueueyKeyStalled
        expr: max by (job, scope, group) (max_over_time(queuey_outbox_key_wait_seconds[10m])) > 480
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: 'A key of {{ $labels.group }} has held jobs, and has started none for {{ $value | humanizeDuration }}'
          runbook: docs/operating/runbook.md#one-customers-jobs-dont-start
      # The gauges keep their last values while a relay can't read its database.
      - alert: QueueyRelayFails
        expr: sum by (instance) (increase(queuey_outbox_errors_total{error="database"}[5m])) > 0
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: 'The relay of {{ $labels.instance }} cannot use its database'
          runbook: docs/operating/runbook.md#the-database-is-down
      # The alert ends after a day, even without a relay, and can't see one that has never run.
      - alert: QueueyRelayMissing
        expr: count by (job, scope) (last_over_time(queuey_outbox_lag_seconds[1d])) unless count by (job, scope) (queuey_outbox_lag_seconds)
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: 'No relay of {{ $labels.job }} reports any more, so its outbox may be filling up'
          runbook: docs/operating/runbook.md#outbox-rows-are-late
