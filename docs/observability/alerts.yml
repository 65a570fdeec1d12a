# Alerts on Hookledger's metrics. Each names its page in docs/runbooks; alerts.test.yml makes each of them fire.
groups:
  - name: hookledger
    rules:
      - alert: HookledgerInboxStuck
        expr: 'max(hookledger_inbox_oldest_unprocessed_seconds) > 300'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Events are stored but not processed'
          description: 'The oldest unprocessed event is {{ $value | humanizeDuration }} old. Purchases are not being fulfilled, although the endpoint returns 200.'
          runbook: docs/runbooks/inbox-stuck.md
      - alert: HookledgerNoWorker
        expr: 'max by (role) (hookledger_processes{role=~"work|dispatch"}) == 0'
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: 'No process has the role {{ $labels.role }}'
          description: 'No process with the role {{ $labels.role }} has sent a heartbeat for over a minute.'
          runbook: docs/runbooks/no-worker.md
      - alert: HookledgerNothingToRead
        expr: 'max(hookledger_gauges_up) == 0 or absent(hookledger_gauges_up)'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Hookledger metrics are unavailable'
          description: 'Either no process serves /metrics, or none of them can read the database.'
          runbook: docs/runbooks/nothing-to-read.md
      - alert: HookledgerDatabaseWentBack
        expr: 'max(hookledger_database_lost_commits) > 0'
        labels:
          severity: critical
        annotations:
          summary: 'The database lost commits that were confirmed'
          description: 'A lagging standby was promoted or a backup was restored. Reconciliation recovers what the providers still list.'
          runbook: docs/runbooks/database-went-back.md
      - alert: HookledgerRetriesHigh
        expr: 'sum(rate(hookledger_inbox_retries_total[10m])) / sum(rate(hookledger_inbox_events_total[10m])) > 0.1 and sum(rate(hookledger_inbox_retries_total[10m])) > 0.01'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Many events are being retried'
          description: '{{ $value | humanizePercentage }} of events fail and are retried.'
          runbook: docs/runbooks/retries-high.md
      - alert: HookledgerDeadEvents
        expr: 'max(hookledger_inbox_dead_needing_action) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Events are dead'
          description: '{{ $value }} events are in the dead letter queue. Fix the cause, then replay them.'
          runbook: docs/runbooks/dead-events.md
      - alert: HookledgerWaitsOverdue
        expr: 'max(hookledger_inbox_overdue) > 0'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Events wait past their deadline'
          description: '{{ $value }} events are still waiting for an order, name or payment.'
          runbook: docs/runbooks/waits-overdue.md
      - alert: HookledgerProviderUnasked
        expr: 'max(hookledger_fetches_oldest_seconds) > 900'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Provider fetches are not completing'
          description: 'The oldest fetch has been pending for {{ $value | humanizeDuration }}: subscriptions are behind.'
          runbook: docs/runbooks/provider-unasked.md
      - alert: HookledgerOutboxStuck
        expr: 'max(hookledger_outbox_oldest_due_seconds) > 600'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Operations are due and not sent'
          description: 'The oldest operation has been due for {{ $value | humanizeDuration }}.'
          runbook: docs/runbooks/outbox-stuck.md
      - alert: HookledgerUsageUnsent
        expr: 'max(hookledger_usage_oldest_due_seconds) > 900'
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: 'Usage is due and not sent'
          description: 'The oldest usage has been due for {{ $value | humanizeDuration }}.'
          runbook: docs/runbooks/usage-unsent.md
      - alert: HookledgerOutboxNeedsPerson
        expr: 'sum by (state) (max by (state) (hookledger_outbox_backlog{state=~"dead|uncertain"})) > 0'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Operations are {{ $labels.state }}'
          description: '{{ $value }} operations are {{ $labels.state }}.'
          runbook: docs/runbooks/outbox-needs-person.md
      - alert: HookledgerDestinationPaused
        expr: 'max(hookledger_outbox_destinations_paused) > 0'
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: 'A circuit breaker is open'
          description: '{{ $value }} destinations keep failing and receive only trial calls.'
          runbook: docs/runbooks/destination-paused.md
      - alert: HookledgerReconciliationLate
        expr: 'time() - min(hookledger_reconcile_last_success_timestamp_seconds) > 7200'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'Reconciliation is late'
          description: 'A source has had no complete run for {{ $value | humanizeDuration }}: missed webhooks are not being recovered.'
          runbook: docs/runbooks/reconciliation-late.md
      - alert: HookledgerContradictions
        expr: 'max(hookledger_findings{class="contradiction"}) > 0'
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: 'Contradictions need an operator'
          description: '{{ $value }} open findings are contradictions. Repair or dismiss them.'
          runbook: docs/runbooks/contradictions.md
      - alert: HookledgerFindingsOverdue
        expr: 'max(hookledger_findings_overdue) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Findings are past their due date'
          description: '{{ $value }} findings are overdue. Resolve or reassign them.'
          runbook: docs/runbooks/findings-overdue.md
      - alert: HookledgerUnresolvedTooLong
        expr: 'max(hookledger_reconciliation_oldest_unresolved_seconds) > 259200'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'A discrepancy is days old'
          description: 'The oldest open finding is {{ $value | humanizeDuration }} old.'
          runbook: docs/runbooks/unresolved-too-long.md
      - alert: HookledgerRepairsUnverified
        expr: 'max(hookledger_repairs_unverified) > 0'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Repairs are not verified'
          description: '{{ $value }} repairs were applied, and the provider has not confirmed them for an hour.'
          runbook: docs/runbooks/repairs-unverified.md
      - alert: HookledgerSignaturesRefused
        expr: 'sum by (source) (increase(hookledger_inbox_requests_rejected_total{reason=~"mismatch|missing|malformed|verify_failed"}[15m])) > 20 or sum by (source) (increase(hookledger_inbox_requests_rejected_total{reason="api_key_refused"}[15m])) > 0'
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: 'Signatures of {{ $labels.source }} are refused'
          description: '{{ $value | humanize }} requests to {{ $labels.source }} failed signature verification within 15 minutes.'
          runbook: docs/runbooks/signatures-refused.md
      - alert: HookledgerLoopFailures
        expr: 'sum by (loop) (increase(hookledger_loop_failures_total[10m])) > 10 or (sum by (loop) (increase(hookledger_loop_failures_total[10m])) > 0 and sum by (loop) (increase(hookledger_loop_failures_total[10m] offset 10m)) > 0 and sum by (loop) (increase(hookledger_loop_failures_total[10m] offset 20m)) > 0)'
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: 'The {{ $labels.loop }} loop fails'
          description: 'The loop {{ $labels.loop }} failed {{ $value | humanize }} times within ten minutes.'
          runbook: docs/runbooks/loop-failures.md
      - alert: HookledgerWaitsRescued
        expr: 'sum(increase(hookledger_waits_rescued_total[1h])) > 0'
        labels:
          severity: warning
        annotations:
          summary: 'The sweep found a missed wake-up'
          description: "{{ $value | humanize }} waiting events were woken only by the minute's sweep."
          runbook: docs/runbooks/waits-rescued.md
      - alert: HookledgerRetentionFailing
        expr: 'max(hookledger_retention_failing) > 0'
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: 'Retention fails'
          description: 'A step of retention keeps failing, so data stays longer than configured.'
          runbook: docs/runbooks/retention-failing.md
