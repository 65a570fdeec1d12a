# For promtool: each alert fires on what it is for, and is silent on what only looks like it.
rule_files:
  - alerts.yml
evaluation_interval: 1m
tests:
  - name: HookledgerInboxStuck fires
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_oldest_unprocessed_seconds'
        values: '0+60x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 10m
        alertname: HookledgerInboxStuck
        exp_alerts:
          - exp_labels:
              severity: critical
            exp_annotations:
              summary: 'Events are stored but not processed'
              description: 'The oldest unprocessed event is 10m 0s old. Purchases are not being fulfilled, although the endpoint returns 200.'
              runbook: 'docs/runbooks/inbox-stuck.md'
  - name: HookledgerInboxStuck is silent
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_oldest_unprocessed_seconds'
        values: '0 240 0 240 0 240 0 240 0 240 0 240'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 10m
        alertname: HookledgerInboxStuck
        exp_alerts: []
  - name: HookledgerNoWorker fires
    interval: 1m
    input_series:
      - series: 'hookledger_processes{role="work"}'
        values: '1 1 0x10'
      - series: 'hookledger_processes{role="dispatch"}'
        values: '1x12'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 8m
        alertname: HookledgerNoWorker
        exp_alerts:
          - exp_labels:
              severity: critical
              role: work
            exp_annotations:
              summary: 'No process has the role work'
              description: 'No process with the role work has sent a heartbeat for over a minute.'
              runbook: 'docs/runbooks/no-worker.md'
  - name: HookledgerNoWorker is silent
    interval: 1m
    input_series:
      - series: 'hookledger_processes{role="work"}'
        values: '1 0 1 1 0 1 1 1 1 1 1'
      - series: 'hookledger_processes{role="dispatch"}'
        values: '1x12'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 8m
        alertname: HookledgerNoWorker
        exp_alerts: []
  - name: HookledgerNothingToRead fires
    interval: 1m
    input_series:
      - series: 'hookledger_gauges_up'
        values: '1 1 0x10'
    alert_rule_test:
      - eval_time: 8m
        alertname: HookledgerNothingToRead
        exp_alerts:
          - exp_labels:
              severity: critical
            exp_annotations:
              summary: 'Hookledger metrics are unavailable'
              description: 'Either no process serves /metrics, or none of them can read the database.'
              runbook: 'docs/runbooks/nothing-to-read.md'
  - name: HookledgerNothingToRead is silent
    interval: 1m
    input_series:
      - series: 'hookledger_gauges_up'
        values: '1x12'
    alert_rule_test:
      - eval_time: 8m
        alertname: HookledgerNothingToRead
        exp_alerts: []
  - name: HookledgerRetriesHigh fires
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_retries_total'
        values: '0+60x30'
      - series: 'hookledger_inbox_events_total{source="stripe",outcome="fulfilled"}'
        values: '0+60x30'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 20m
        alertname: HookledgerRetriesHigh
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'Many events are being retried'
              description: '100% of events fail and are retried.'
              runbook: 'docs/runbooks/retries-high.md'
  - name: HookledgerRetriesHigh is silent
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_retries_total'
        values: '0+1x30'
      - series: 'hookledger_inbox_events_total{source="stripe",outcome="fulfilled"}'
        values: '0+60x30'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 20m
        alertname: HookledgerRetriesHigh
        exp_alerts: []
  - name: HookledgerDeadEvents fires
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_dead_needing_action'
        values: '0 3x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 10m
        alertname: HookledgerDeadEvents
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'Events are dead'
              description: '3 events are in the dead letter queue. Fix the cause, then replay them.'
              runbook: 'docs/runbooks/dead-events.md'
  - name: HookledgerDeadEvents is silent
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_dead_needing_action'
        values: '0 1 0x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 10m
        alertname: HookledgerDeadEvents
        exp_alerts: []
  - name: HookledgerWaitsOverdue fires
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_overdue'
        values: '0 2x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 10m
        alertname: HookledgerWaitsOverdue
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'Events wait past their deadline'
              description: '2 events are still waiting for an order, name or payment.'
              runbook: 'docs/runbooks/waits-overdue.md'
  - name: HookledgerWaitsOverdue is silent
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_overdue'
        values: '0x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 10m
        alertname: HookledgerWaitsOverdue
        exp_alerts: []
  - name: HookledgerProviderUnasked fires
    interval: 1m
    input_series:
      - series: 'hookledger_fetches_oldest_seconds'
        values: '0+120x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 18m
        alertname: HookledgerProviderUnasked
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'Provider fetches are not completing'
              description: 'The oldest fetch has been pending for 36m 0s: subscriptions are behind.'
              runbook: 'docs/runbooks/provider-unasked.md'
  - name: HookledgerProviderUnasked is silent
    interval: 1m
    input_series:
      - series: 'hookledger_fetches_oldest_seconds'
        values: '0 300 0 500 0 800 0 500 0 300'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 18m
        alertname: HookledgerProviderUnasked
        exp_alerts: []
  - name: HookledgerOutboxStuck fires
    interval: 1m
    input_series:
      - series: 'hookledger_outbox_oldest_due_seconds'
        values: '0+120x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 14m
        alertname: HookledgerOutboxStuck
        exp_alerts:
          - exp_labels:
              severity: critical
            exp_annotations:
              summary: 'Operations are due and not sent'
              description: 'The oldest operation has been due for 28m 0s.'
              runbook: 'docs/runbooks/outbox-stuck.md'
  - name: HookledgerOutboxStuck is silent
    interval: 1m
    input_series:
      - series: 'hookledger_outbox_oldest_due_seconds'
        values: '0 300 0 500 0 300 0 500 0 300'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 14m
        alertname: HookledgerOutboxStuck
        exp_alerts: []
  - name: HookledgerUsageUnsent fires
    interval: 1m
    input_series:
      - series: 'hookledger_usage_oldest_due_seconds'
        values: '0+120x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 14m
        alertname: HookledgerUsageUnsent
        exp_alerts:
          - exp_labels:
              severity: critical
            exp_annotations:
              summary: 'Usage is due and not sent'
              description: 'The oldest usage has been due for 28m 0s.'
              runbook: 'docs/runbooks/usage-unsent.md'
  - name: HookledgerUsageUnsent is silent
    interval: 1m
    input_series:
      - series: 'hookledger_usage_oldest_due_seconds'
        values: '0 300 0 500 0 300 0 500 0 300'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 14m
        alertname: HookledgerUsageUnsent
        exp_alerts: []
  - name: HookledgerOutboxNeedsPerson fires
    interval: 1m
    input_series:
      - series: 'hookledger_outbox_backlog{state="dead"}'
        values: '0 1x40'
      - series: 'hookledger_outbox_backlog{state="uncertain"}'
        values: '0x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 30m
        alertname: HookledgerOutboxNeedsPerson
        exp_alerts:
          - exp_labels:
              severity: warning
              state: dead
            exp_annotations:
              summary: 'Operations are dead'
              description: '1 operations are dead.'
              runbook: 'docs/runbooks/outbox-needs-person.md'
  - name: HookledgerOutboxNeedsPerson is silent
    interval: 1m
    input_series:
      - series: 'hookledger_outbox_backlog{state="dead"}'
        values: '0x40'
      - series: 'hookledger_outbox_backlog{state="uncertain"}'
        values: '0 1 1 1 0x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 30m
        alertname: HookledgerOutboxNeedsPerson
        exp_alerts: []
  - name: HookledgerDestinationPaused fires
    interval: 1m
    input_series:
      - series: 'hookledger_outbox_destinations_paused'
        values: '0 1x30'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 20m
        alertname: HookledgerDestinationPaused
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'A circuit breaker is open'
              description: '1 destinations keep failing and receive only trial calls.'
              runbook: 'docs/runbooks/destination-paused.md'
  - name: HookledgerDestinationPaused is silent
    interval: 1m
    input_series:
      - series: 'hookledger_outbox_destinations_paused'
        values: '0 1 0 1 0x30'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 20m
        alertname: HookledgerDestinationPaused
        exp_alerts: []
  - name: HookledgerReconciliationLate fires
    interval: 1m
    input_series:
      - series: 'hookledger_reconcile_last_success_timestamp_seconds{source="stripe"}'
        values: '0x200'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 150m
        alertname: HookledgerReconciliationLate
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'Reconciliation is late'
              description: 'A source has had no complete run for 2h 30m 0s: missed webhooks are not being recovered.'
              runbook: 'docs/runbooks/reconciliation-late.md'
  - name: HookledgerReconciliationLate is silent
    interval: 1m
    input_series:
      - series: 'hookledger_reconcile_last_success_timestamp_seconds{source="stripe"}'
        values: '0+60x200'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 150m
        alertname: HookledgerReconciliationLate
        exp_alerts: []
  - name: HookledgerContradictions fires
    interval: 1m
    input_series:
      - series: 'hookledger_findings{class="contradiction"}'
        values: '0 2x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 30m
        alertname: HookledgerContradictions
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'Contradictions need an operator'
              description: '2 open findings are contradictions. Repair or dismiss them.'
              runbook: 'docs/runbooks/contradictions.md'
  - name: HookledgerContradictions is silent
    interval: 1m
    input_series:
      - series: 'hookledger_findings{class="contradiction"}'
        values: '0 1 0x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 30m
        alertname: HookledgerContradictions
        exp_alerts: []
  - name: HookledgerFindingsOverdue fires
    interval: 1m
    input_series:
      - series: 'hookledger_findings_overdue'
        values: '0 1x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 10m
        alertname: HookledgerFindingsOverdue
        exp_alerts:
          - exp_labels:
              severity: critical
            exp_annotations:
              summary: 'Findings are past their due date'
              description: '1 findings are overdue. Resolve or reassign them.'
              runbook: 'docs/runbooks/findings-overdue.md'
  - name: HookledgerFindingsOverdue is silent
    interval: 1m
    input_series:
      - series: 'hookledger_findings_overdue'
        values: '0x20'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 10m
        alertname: HookledgerFindingsOverdue
        exp_alerts: []
  - name: HookledgerUnresolvedTooLong fires
    interval: 1m
    input_series:
      - series: 'hookledger_reconciliation_oldest_unresolved_seconds'
        values: '260000+60x200'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 90m
        alertname: HookledgerUnresolvedTooLong
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'A discrepancy is days old'
              description: 'The oldest open finding is 3d 1h 43m 20s old.'
              runbook: 'docs/runbooks/unresolved-too-long.md'
  - name: HookledgerUnresolvedTooLong is silent
    interval: 1m
    input_series:
      - series: 'hookledger_reconciliation_oldest_unresolved_seconds'
        values: '0+60x200'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 90m
        alertname: HookledgerUnresolvedTooLong
        exp_alerts: []
  - name: HookledgerRepairsUnverified fires
    interval: 1m
    input_series:
      - series: 'hookledger_repairs_unverified'
        values: '0 1x120'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 100m
        alertname: HookledgerRepairsUnverified
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'Repairs are not verified'
              description: '1 repairs were applied, and the provider has not confirmed them for an hour.'
              runbook: 'docs/runbooks/repairs-unverified.md'
  - name: HookledgerRepairsUnverified is silent
    interval: 1m
    input_series:
      - series: 'hookledger_repairs_unverified'
        values: '0 1 1 1 0x120'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 100m
        alertname: HookledgerRepairsUnverified
        exp_alerts: []
  - name: HookledgerSignaturesRefused fires
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_requests_rejected_total{source="stripe",reason="mismatch",status="400"}'
        values: '0+5x60'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 40m
        alertname: HookledgerSignaturesRefused
        exp_alerts:
          - exp_labels:
              severity: critical
              source: stripe
            exp_annotations:
              summary: 'Signatures of stripe are refused'
              description: '75 requests to stripe failed signature verification within 15 minutes.'
              runbook: 'docs/runbooks/signatures-refused.md'
  - name: HookledgerSignaturesRefused is silent
    interval: 1m
    input_series:
      - series: 'hookledger_inbox_requests_rejected_total{source="stripe",reason="mismatch",status="400"}'
        values: '0+1x60'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 40m
        alertname: HookledgerSignaturesRefused
        exp_alerts: []
  - name: HookledgerLoopFailures fires
    interval: 1m
    input_series:
      - series: 'hookledger_loop_failures_total{loop="sweep"}'
        values: '0+5x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 25m
        alertname: HookledgerLoopFailures
        exp_alerts:
          - exp_labels:
              severity: warning
              loop: sweep
            exp_annotations:
              summary: 'The sweep loop fails'
              description: 'The loop sweep failed 50 times within ten minutes.'
              runbook: 'docs/runbooks/loop-failures.md'
  - name: HookledgerLoopFailures is silent
    interval: 1m
    input_series:
      - series: 'hookledger_loop_failures_total{loop="sweep"}'
        values: '0 1 1 1 2x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 25m
        alertname: HookledgerLoopFailures
        exp_alerts: []
  - name: HookledgerWaitsRescued fires
    interval: 1m
    input_series:
      - series: 'hookledger_waits_rescued_total'
        values: '0 0 0 2x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 30m
        alertname: HookledgerWaitsRescued
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'The sweep found a missed wake-up'
              description: "2 waiting events were woken only by the minute's sweep."
              runbook: 'docs/runbooks/waits-rescued.md'
  - name: HookledgerWaitsRescued is silent
    interval: 1m
    input_series:
      - series: 'hookledger_waits_rescued_total'
        values: '0x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 30m
        alertname: HookledgerWaitsRescued
        exp_alerts: []
  - name: HookledgerDatabaseWentBack fires
    interval: 1m
    input_series:
      - series: 'hookledger_database_lost_commits'
        values: '0 0 0 1x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 30m
        alertname: HookledgerDatabaseWentBack
        exp_alerts:
          - exp_labels:
              severity: critical
            exp_annotations:
              summary: 'The database lost commits that were confirmed'
              description: 'A lagging standby was promoted or a backup was restored. Reconciliation recovers what the providers still list.'
              runbook: 'docs/runbooks/database-went-back.md'
  - name: HookledgerDatabaseWentBack is silent
    interval: 1m
    input_series:
      - series: 'hookledger_database_lost_commits'
        values: '0x40'
      - series: 'hookledger_gauges_up'
        values: '1x300'
    alert_rule_test:
      - eval_time: 30m
        alertname: HookledgerDatabaseWentBack
        exp_alerts: []
  - name: HookledgerRetentionFailing fires
    interval: 1m
    input_series:
      - series: 'hookledger_retention_failing'
        values: '1x90'
    alert_rule_test:
      - eval_time: 70m
        alertname: HookledgerRetentionFailing
        exp_alerts:
          - exp_labels:
              severity: warning
            exp_annotations:
              summary: 'Retention fails'
              description: 'A step of retention keeps failing, so data stays longer than configured.'
              runbook: docs/runbooks/retention-failing.md
  - name: HookledgerRetentionFailing is silent
    interval: 1m
    input_series:
      - series: 'hookledger_retention_failing'
        values: '1x30 0x60'
    alert_rule_test:
      - eval_time: 70m
        alertname: HookledgerRetentionFailing
        exp_alerts: []
