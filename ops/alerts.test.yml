# Tests of alerts.yml: `promtool test rules ops/alerts.test.yml`.
# A series has one value for each minute. `5x9` is ten times 5, `0+60x9` grows by 60 nine times, and `_x9` is a gap of nine.
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  - name: a slow type floods a queue with a target
    interval: 1m
    input_series:
      - series: queuey_queue_start_within_seconds{instance="a", queue="app.mails"}
        values: 30x30
      - series: queuey_queue_start_within_seconds{instance="b", queue="app.mails"}
        values: 30x30
      - series: queuey_queue_wait_seconds{instance="a", queue="app.mails"}
        values: 900x19 1x10
      - series: queuey_queue_wait_seconds{instance="b", queue="app.mails"}
        values: 800x19 1x10
      - series: queuey_jobs_running{instance="a", queue="app.mails", job_type="welcome"}
        values: 9x30
      - series: queuey_jobs_running{instance="a", queue="app.mails", job_type="digest"}
        values: 7x30
      - series: queuey_jobs_running{instance="b", queue="app.mails", job_type="digest"}
        values: 16x30
      - series: queuey_queue_slots_full{instance="b", queue="app.mails"}
        values: 1x30
    alert_rule_test:
      - eval_time: 6m
        alertname: QueueyQueueBehind
        exp_alerts:
          - exp_labels: { severity: critical, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of app.mails wait 15m 0s, which is longer than its start_within; digest uses the most slots'
              runbook: docs/operating/runbook.md#jobs-are-late
    promql_expr_test:
      - { eval_time: 4m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 21m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: a queue that is behind and runs nothing names no type
    interval: 1m
    input_series:
      - series: queuey_queue_start_within_seconds{instance="a", queue="app.mails"}
        values: 30x9
      - series: queuey_queue_wait_seconds{instance="a", queue="app.mails"}
        values: 900x9
      - series: queuey_jobs_running{instance="a", queue="app.mails", job_type="welcome"}
        values: 0x9
    alert_rule_test:
      - eval_time: 6m
        alertname: QueueyQueueBehind
        exp_alerts:
          - exp_labels: { severity: critical, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of app.mails wait 15m 0s, which is longer than its start_within'
              runbook: docs/operating/runbook.md#jobs-are-late

  - name: a queue that is behind and has free slots names no type
    interval: 1m
    input_series:
      - series: queuey_queue_start_within_seconds{instance="a", queue="app.mails"}
        values: 30x9
      - series: queuey_queue_wait_seconds{instance="a", queue="app.mails"}
        values: 900x9
      - series: queuey_jobs_running{instance="a", queue="app.mails", job_type="welcome"}
        values: 1x9
      - series: queuey_queue_slots_full{instance="a", queue="app.mails"}
        values: 0x9
    alert_rule_test:
      - eval_time: 6m
        alertname: QueueyQueueBehind
        exp_alerts:
          - exp_labels: { severity: critical, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of app.mails wait 15m 0s, which is longer than its start_within'
              runbook: docs/operating/runbook.md#jobs-are-late

  - name: one delay level keeps its due jobs, and another forwards them slowly
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages{vhost="/", queue="app.mails.delay.01"}
        values: 12+1x19 2x10
      - series: rabbitmq_detailed_queue_messages_ready{vhost="/", queue="app.mails.delay.01"}
        values: 2x30
      - series: rabbitmq_detailed_queue_messages_unacked{vhost="/", queue="app.mails.delay.01"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages{vhost="/", queue="app.mails.delay.02"}
        values: 900-10x30
      - series: rabbitmq_detailed_queue_messages_ready{vhost="/", queue="app.mails.delay.02"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_unacked{vhost="/", queue="app.mails.delay.02"}
        values: 0x30
    alert_rule_test:
      - eval_time: 10m
        alertname: QueueyDelaysStuck
        exp_alerts:
          - exp_labels: { severity: critical, vhost: /, queue: app.mails.delay.01 }
            exp_annotations:
              summary: 'The broker keeps 20 due jobs in app.mails.delay.01, and forwards none'
              runbook: docs/operating/runbook.md#delayed-jobs-dont-arrive
    promql_expr_test:
      - { eval_time: 21m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: a delay level falls behind while its jobs arrive late, and another is stuck while other jobs arrive on time
    interval: 1m
    input_series:
      - { series: 'rabbitmq_detailed_queue_messages{vhost="/", queue="app.slow.delay.00"}', values: 100+100x20 }
      - { series: 'rabbitmq_detailed_queue_messages_ready{vhost="/", queue="app.slow.delay.00"}', values: 0x20 }
      - { series: 'rabbitmq_detailed_queue_messages_unacked{vhost="/", queue="app.slow.delay.00"}', values: 0x20 }
      - { series: 'queuey_job_hold_late_seconds_bucket{queue="app.slow", kind="retry", le="30"}', values: 0x20 }
      - { series: 'queuey_job_hold_late_seconds_bucket{queue="app.slow", kind="retry", le="+Inf"}', values: 0+500x20 }
      - { series: 'rabbitmq_detailed_queue_messages{vhost="/", queue="app.stuck.delay.00"}', values: 100+100x20 }
      - { series: 'rabbitmq_detailed_queue_messages_ready{vhost="/", queue="app.stuck.delay.00"}', values: 0x20 }
      - { series: 'rabbitmq_detailed_queue_messages_unacked{vhost="/", queue="app.stuck.delay.00"}', values: 0x20 }
      - { series: 'queuey_job_hold_late_seconds_bucket{queue="app.stuck", kind="retry", le="1"}', values: 0+500x20 }
      - { series: 'queuey_job_hold_late_seconds_bucket{queue="app.stuck", kind="retry", le="+Inf"}', values: 0+500x20 }
    promql_expr_test:
      - eval_time: 15m
        expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        exp_samples:
          - { labels: '{alertname="QueueyWaitsAreLate", queue="app.slow"}', value: 1 }
          - { labels: '{alertname="QueueyDelaysStuck", queue="app.stuck.delay.00"}', value: 1 }

  - name: a release lacks a schedule, and later no worker leads the schedules
    interval: 1m
    input_series:
      - series: queuey_schedule_stopped{instance="a", queue="app.reports", schedule="digest"}
        values: 1x9 0x5
      - series: rabbitmq_detailed_queue_messages_ready{vhost="/", queue="app.reports.cron"}
        values: 0x15 2x15
      - series: rabbitmq_detailed_queue_consumers{vhost="/", queue="app.reports.cron"}
        values: 1x15 0x15
    alert_rule_test:
      - eval_time: 6m
        alertname: QueueyScheduleStopped
        exp_alerts:
          - exp_labels: { severity: warning, queue: app.reports, schedule: digest }
            exp_annotations:
              summary: 'The schedule digest of app.reports misses its runs, because the leading worker lacks it'
              runbook: docs/operating/runbook.md#a-schedule-has-stopped
      - eval_time: 25m
        alertname: QueueyNobodySchedules
        exp_alerts:
          - exp_labels: { severity: warning, vhost: /, queue: app.reports.cron }
            exp_annotations:
              summary: 'No worker fires the schedules in app.reports.cron'
              runbook: docs/operating/runbook.md#a-schedule-has-stopped
    promql_expr_test:
      - { eval_time: 14m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: a deploy that changes the leader of the schedules is quiet
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{vhost="/", queue="app.reports.cron"}
        values: 0x5 2x2 0x15
      - series: rabbitmq_detailed_queue_consumers{vhost="/", queue="app.reports.cron"}
        values: 2x5 0x2 2x15
    promql_expr_test:
      - { eval_time: 20m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: one scrape sees a job that kills its workers
    interval: 1m
    input_series:
      - series: queuey_jobs_running_redelivered{instance="a", queue="app.mails", job_type="import"}
        values: _ _ 1 stale
      - series: queuey_jobs_running_redelivered{instance="a", queue="app.mails", job_type="welcome"}
        values: _ _ 0 stale
    alert_rule_test:
      - eval_time: 8m
        alertname: QueueyJobKillsWorkers
        exp_alerts:
          - exp_labels: { severity: critical, queue: app.mails, job_type: import }
            exp_annotations:
              summary: 'A job of the type import on app.mails keeps being redelivered, and may be killing its workers: run queuey doctor, or search their logs for "redelivered run"'
              runbook: docs/operating/runbook.md#a-job-crashes-its-workers
    promql_expr_test:
      - { eval_time: 13m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: a slow type floods a queue without a target
    interval: 1m
    input_series:
      - series: queuey_job_queue_seconds_bucket{instance="a", queue="app.mails", le="600"}
        values: 0x40
      - series: queuey_job_queue_seconds_bucket{instance="a", queue="app.mails", le="1200"}
        values: 0+60x20 1200x20
      - series: queuey_job_queue_seconds_bucket{instance="a", queue="app.mails", le="+Inf"}
        values: 0+60x20 1200x20
      - series: queuey_jobs_running{instance="a", queue="app.mails", job_type="welcome"}
        values: 1x40
      - series: queuey_jobs_running{instance="a", queue="app.mails", job_type="digest"}
        values: 15x40
    alert_rule_test:
      - eval_time: 15m
        alertname: QueueyJobsWaitLong
        exp_alerts:
          - exp_labels: { severity: warning, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of app.mails wait 19m 30s before they start; digest uses the most slots'
              runbook: docs/operating/runbook.md#jobs-are-late
    promql_expr_test:
      - { eval_time: 9m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 30m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: a bulk backlog within its target is quiet
    interval: 1m
    input_series:
      - series: queuey_job_queue_seconds_bucket{instance="a", queue="app.mails", le="600"}
        values: 0x40
      - series: queuey_job_queue_seconds_bucket{instance="a", queue="app.mails", le="1200"}
        values: 0+60x20 1200x20
      - series: queuey_job_queue_seconds_bucket{instance="a", queue="app.mails", le="+Inf"}
        values: 0+60x20 1200x20
      - series: queuey_queue_start_within_seconds{instance="a", queue="app.mails"}
        values: 3600x40
      - series: queuey_queue_wait_seconds{instance="a", queue="app.mails"}
        values: 1100x40
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 50000x40
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails"}
        values: 2x40
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 16x40
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="succeeded"}
        values: 0+60x40
    promql_expr_test:
      - { eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: all jobs fail
    interval: 1m
    input_series:
      - series: queuey_job_type_failing{instance="a", queue="app.mails", job_type="welcome"}
        values: 0 1x19 0x9
      - series: queuey_job_type_failing{instance="b", queue="app.mails", job_type="welcome"}
        values: 0 1x19 0x9
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="retried"}
        values: 0+600x20 12000x9
    alert_rule_test:
      - eval_time: 7m
        alertname: QueueyJobTypeFails
        exp_alerts:
          - exp_labels: { severity: critical, job_type: welcome, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of the type welcome on app.mails keep failing'
              runbook: docs/operating/runbook.md#jobs-fail
    promql_expr_test:
      - { eval_time: 5m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 22m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: one type in twenty fails
    interval: 1m
    input_series:
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="succeeded"}
        values: 0+1140x40
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="digest", outcome="retried"}
        values: 0+60x20 1200x19
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="digest", outcome="succeeded"}
        values: 0x20 60+60x19
      - series: queuey_job_type_failing{instance="a", queue="app.mails", job_type="welcome"}
        values: 0x40
      - series: queuey_job_type_failing{instance="a", queue="app.mails", job_type="digest"}
        values: 1x20 0x19
    alert_rule_test:
      - eval_time: 7m
        alertname: QueueyJobTypeFails
        exp_alerts:
          - exp_labels: { severity: critical, job_type: digest, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of the type digest on app.mails keep failing'
              runbook: docs/operating/runbook.md#jobs-fail
    promql_expr_test:
      - { eval_time: 22m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: one job in fifty fails quietly
    interval: 1m
    input_series:
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="succeeded"}
        values: 0+4900x40
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="retried"}
        values: 0+100x40
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 5x40
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 16x40
    promql_expr_test:
      - { eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: one broken job retries quietly each second, also after its worker stops
    interval: 1m
    input_series:
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="retried"}
        values: 0+60x20 stale
      - series: queuey_job_type_failing{instance="a", queue="app.mails", job_type="welcome"}
        values: 0x20 stale
    promql_expr_test:
      - { eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: handlers hang until their timeout
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 500x40
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 16x9 0 16x29
      - series: queuey_jobs_running{instance="a", queue="app.mails", job_type="digest"}
        values: 16x40
      - series: queuey_jobs_running{instance="a", queue="app.mails", job_type="welcome"}
        values: 0x40
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="digest", outcome="retried"}
        values: 0x9 16x9 32x20
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="requeued"}
        values: 0x14 4x25
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="succeeded"}
        values: 7x30 67+60x9
    alert_rule_test:
      - eval_time: 25m
        alertname: QueueyNothingEnds
        exp_alerts:
          - exp_labels: { severity: critical, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of app.mails are waiting and running, but none has succeeded for 15 minutes; digest uses the most slots'
              runbook: docs/operating/runbook.md#jobs-are-late
    promql_expr_test:
      - { eval_time: 14m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 32m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: handlers hang in their last attempt
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 500x30
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 1x30
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="dead", cause="exhausted"}
        values: 0x9 1x9 2x10
    alert_rule_test:
      - eval_time: 25m
        alertname: QueueyNothingEnds
        exp_alerts:
          - exp_labels: { severity: critical, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of app.mails are waiting and running, but none has succeeded for 15 minutes'
              runbook: docs/operating/runbook.md#jobs-are-late

  - name: handlers hang while jobs wait in a shard
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails.s4.1"}
        values: 500x30
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 16x30
    alert_rule_test:
      - eval_time: 25m
        alertname: QueueyNothingEnds
        exp_alerts:
          - exp_labels: { severity: critical, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of app.mails are waiting and running, but none has succeeded for 15 minutes'
              runbook: docs/operating/runbook.md#jobs-are-late

  - name: handlers hang while jobs wait in the worker
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 0x30
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="waiting"}
        values: 200x30
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 16x30
    alert_rule_test:
      - eval_time: 25m
        alertname: QueueyNothingEnds
        exp_alerts:
          - exp_labels: { severity: critical, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of app.mails are waiting and running, but none has succeeded for 15 minutes'
              runbook: docs/operating/runbook.md#jobs-are-late

  - name: a long job without a backlog is quiet
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 0x40
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="waiting"}
        values: 0x40
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 1x40
    promql_expr_test:
      - { eval_time: 40m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: a pause is forgotten, and outlasts a restart
    interval: 1m
    input_series:
      - series: queuey_paused{instance="a", queue="app.mails"}
        values: 1x30 stale
      - series: queuey_paused{instance="b", queue="app.mails"}
        values: _x33 1x36 0x9
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 0x80
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 0+600x80
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails"}
        values: 0x69 2x10
    alert_rule_test:
      - eval_time: 61m
        alertname: QueueyPausedLong
        exp_alerts:
          - exp_labels: { severity: warning, queue: app.mails }
            exp_annotations:
              summary: 'app.mails has been paused for over an hour'
              runbook: docs/operating/runbook.md#a-pause-was-forgotten
    promql_expr_test:
      - { eval_time: 59m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 71m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: the jobs of one key hang until their timeouts, while the held jobs of another key start
    interval: 1m
    input_series:
      - series: queuey_outbox_rows{job="app", scope="app", queue="app.mails", state="held"}
        values: 600x19 599x19 598x19
      - series: queuey_outbox_key_wait_seconds{instance="a", job="app", scope="app", group="export"}
        values: 0+60x9 0+60x9 0+60x9 0+60x9 0+60x9 0x19
      - series: queuey_outbox_key_wait_seconds{instance="b", job="app", scope="app", group="export"}
        values: 0+60x9 0+60x9 0+60x9 0+60x9 0+60x9 0x19
    alert_rule_test:
      - eval_time: 40m
        alertname: QueueyKeyStalled
        exp_alerts:
          - exp_labels: { severity: warning, job: app, scope: app, group: export }
            exp_annotations:
              summary: 'A key of export has held jobs, and has started none for 9m 0s'
              runbook: docs/operating/runbook.md#one-customers-jobs-dont-start
    promql_expr_test:
      - { eval_time: 30m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 61m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: jobs keep expiring
    interval: 1m
    input_series:
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="expired"}
        values: 0+30x20 600x19
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="succeeded"}
        values: 0+60x40
    alert_rule_test:
      - eval_time: 15m
        alertname: QueueyJobsExpire
        exp_alerts:
          - exp_labels: { severity: warning, job_type: welcome, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of the type welcome on app.mails expire before they start'
              runbook: docs/operating/runbook.md#jobs-are-late
    promql_expr_test:
      - { eval_time: 32m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: the first jobs of a worker expire all at once
    interval: 1m
    input_series:
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="expired"}
        values: _x15 500x25
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="succeeded"}
        values: 0+60x40
    alert_rule_test:
      - eval_time: 16m
        alertname: QueueyJobsExpire
        exp_alerts:
          - exp_labels: { severity: warning, job_type: welcome, queue: app.mails }
            exp_annotations:
              summary: 'Jobs of the type welcome on app.mails expire before they start'
              runbook: docs/operating/runbook.md#jobs-are-late
    promql_expr_test:
      - { eval_time: 14m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 27m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: one job in a hundred expires quietly
    interval: 1m
    input_series:
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="expired"}
        values: 0+1x30
      - series: queuey_jobs_settled_total{instance="a", queue="app.mails", job_type="welcome", outcome="succeeded"}
        values: 0+99x30
    promql_expr_test:
      - { eval_time: 30m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: enqueues fail
    interval: 1m
    input_series:
      - series: messaging_client_sent_messages_total{queue="app.mails", operation="enqueue", error_type="not_connected"}
        values: 0+5x20 100x9
    alert_rule_test:
      - eval_time: 12m
        alertname: QueueyEnqueuesFail
        exp_alerts:
          - exp_labels: { severity: critical, error_type: not_connected, queue: app.mails }
            exp_annotations:
              summary: 'Enqueues to app.mails keep failing: not_connected'
              runbook: docs/reference/enqueueing.md#when-an-enqueue-fails
    promql_expr_test:
      - { eval_time: 9m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 27m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: enqueues that fail for a moment are quiet
    interval: 1m
    input_series:
      - series: messaging_client_sent_messages_total{queue="app.mails", operation="enqueue"}
        values: 0+60x30
      - series: messaging_client_sent_messages_total{queue="app.mails", operation="enqueue", error_type="not_connected"}
        values: 0x5 20x24
    promql_expr_test:
      - { eval_time: 30m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: all workers are gone
    interval: 1m
    input_series:
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 1x4 stale
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 1484x40
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails"}
        values: 2x4 0x24 2x10
    alert_rule_test:
      - eval_time: 25m
        alertname: QueueyNobodyConsumes
        exp_alerts:
          - exp_labels: { severity: critical, owner: app.mails, queue: app.mails }
            exp_annotations:
              summary: 'Jobs wait on app.mails, and no worker consumes it'
              runbook: docs/operating/runbook.md#a-queue-has-no-worker
    promql_expr_test:
      - { eval_time: 9m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }
      - { eval_time: 31m, expr: 'ALERTS{alertstate="firing"}', exp_samples: [] }

  - name: shards, intake queues and sources have no worker
    interval: 1m
    input_series:
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 1 stale
      - series: queuey_intake_lag_seconds_count{instance="a", queue="app.mails", source="signups"}
        values: 1 stale
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails.s4.1"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails.s4.1"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails.intake.welcome"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails.intake.welcome"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="signups"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="signups"}
        values: 0x30
    promql_expr_test:
      - eval_time: 30m
        expr: count by (queue) (ALERTS{alertname="QueueyNobodyConsumes", alertstate="firing"})
        exp_samples:
          - { labels: '{queue="app.mails.s4.1"}', value: 1 }
          - { labels: '{queue="app.mails.intake.welcome"}', value: 1 }
          - { labels: '{queue="signups"}', value: 1 }

  - name: queues whose workers never ran are known by their auxiliary queues
    interval: 1m
    input_series:
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.hooks"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.hooks"}
        values: 0x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails.dead"}
        values: 0x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.hooks.delay.00"}
        values: 0x30
    promql_expr_test:
      - eval_time: 6m
        expr: count by (queue) (ALERTS{alertname="QueueyNobodyConsumes", alertstate="firing"})
        exp_samples:
          - { labels: '{queue="app.mails"}', value: 1 }
          - { labels: '{queue="app.hooks"}', value: 1 }

  - name: the idle queue of another application is quiet
    interval: 1m
    input_series:
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="billing_error"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="billing_error"}
        values: 0x30
    promql_expr_test:
      - { eval_time: 30m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: dead letters under any name, delayed jobs and parked jobs are quiet
    interval: 1m
    input_series:
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 0x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.parked.dead"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails.dead"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails.dead"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails.dlq"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails.dlq"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails.delay.03"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails.delay.03"}
        values: 0x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.parked"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.parked"}
        values: 0x30
    promql_expr_test:
      - { eval_time: 30m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }

  - name: the shards of a paused queue are quiet
    interval: 1m
    input_series:
      - series: queuey_worker_jobs{instance="a", queue="app.mails", state="running"}
        values: 0x30
      - series: queuey_paused{instance="a", queue="app.mails"}
        values: 1x30
      - series: rabbitmq_detailed_queue_messages_ready{queue="app.mails.s4.1"}
        values: 9x30
      - series: rabbitmq_detailed_queue_consumers{queue="app.mails.s4.1"}
        values: 0x30
    promql_expr_test:
      - { eval_time: 30m, expr: 'count_over_time(ALERTS{alertstate="firing"}[1d])', exp_samples: [] }
