# Alerts for Prometheus 2.42 or newer. docs/operations/monitoring.md explains how to load this file, and
# docs/operations/runbooks.md has the runbooks, in the same order.
#
# Rules group by `job`, because two services may use the same outbox or consumer name. A stopped process exports
# no metrics, so the rules expect every series that a service exported within the last day.

groups:
  - name: consign
    rules:
      # The consumers with `external = true`. If running processes disagree, the consumer counts as consign's own.
      - record: consign:external_consumer
        expr: min by (job, consumer) (consign_consumer_external) == 1

      - alert: ProcessDown
        expr: |
          count by (job) (last_over_time(consign_build_info[1d])) unless on (job) consign_build_info
          or on () absent(consign_build_info)
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ or $labels.job `consign` }}: Prometheus cannot scrape any process"
          runbook: docs/operations/runbooks.md#processdown

      - alert: DatabaseUnavailable
        expr: min by (job, store) (consign_store_up) == 0
        for: 2m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: the database {{ $labels.store }} is unavailable"
          runbook: docs/operations/runbooks.md#databaseunavailable

      # Uses `max`, because a relay that stands by reports 0 while the leader fails.
      - alert: Stalled
        expr: max by (job, outbox, consumer) (consign_stalled) == 1
        for: 5m
        labels: { severity: page }
        annotations:
          summary: >-
            {{ $labels.job }}: {{ if $labels.outbox }}a relay of outbox {{ $labels.outbox }}
            {{- else }}consumer {{ $labels.consumer }}{{ end }} cannot work
          runbook: docs/operations/runbooks.md#stalled

      - alert: EventsLate
        expr: max by (job, outbox) (consign_outbox_oldest_pending_seconds) > 60
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: an event in outbox {{ $labels.outbox }} has waited for {{ $value | humanizeDuration }}"
          runbook: docs/operations/runbooks.md#eventslate

      # A relay also stops claiming while all destinations are down, which DestinationUnavailable reports. The second
      # half covers an outbox whose relays have all exited while other processes of the service still run.
      - alert: NoRelay
        expr: |
          (
            max by (job, outbox) (consign_outbox_events{status="new"}) > 0
            unless on (job, outbox) sum by (job, outbox) (rate(consign_claims_total[5m])) > 0
            unless on (job) max by (job) (consign_destination_accepting) == 0
            unless on (job) min by (job) (consign_destination_paused_seconds) > 0
          ) or (
            count by (job, outbox) (last_over_time(consign_claims_total[1d]))
            unless on (job, outbox) consign_claims_total
            and on (job) consign_build_info
          )
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: no relay is claiming events from outbox {{ $labels.outbox }}"
          runbook: docs/operations/runbooks.md#norelay

      - alert: DestinationUnavailable
        expr: min by (job, destination) (consign_destination_accepting) == 0
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: the broker or HTTP provider of destination {{ $labels.destination }} is unreachable, blocked or keeps failing"
          runbook: docs/operations/runbooks.md#destinationunavailable

      - alert: Unroutable
        expr: sum by (job, destination) (increase(consign_publishes_total{outcome="unroutable"}[10m])) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: the broker has no queue bound for some messages to destination {{ $labels.destination }}"
          runbook: docs/operations/runbooks.md#unroutable

      # Fires for any error, and for a single failing event, which may be too few to open a circuit breaker.
      - alert: EventsFailing
        expr: max by (job, outbox, destination) (consign_outbox_failing_events) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: events of outbox {{ $labels.outbox }} fail at destination {{ $labels.destination }} ({{ $value }})"
          runbook: docs/operations/runbooks.md#eventsfailing

      # Uses `min`, because during a deployment an event is not stuck as long as one process has a route for it.
      - alert: EventsWithoutRoute
        expr: min by (job, outbox) (consign_outbox_unrouted_events) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: no route matches some events of outbox {{ $labels.outbox }} ({{ $value }})"
          runbook: docs/operations/runbooks.md#eventswithoutroute

      # Rows of a source table may have no age, so that EventsLate does not see them.
      - alert: AppendOnlyRows
        expr: |
          max by (job, outbox, state) (
            consign_append_only_rows{state!="waiting"} > 0 or consign_append_only_rows{state="waiting"} > 10000
          )
        for: 5m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: the append-only table of outbox {{ $labels.outbox }} has rows in the state {{ $labels.state }}"
          runbook: docs/operations/runbooks.md#appendonlyrows

      - alert: StillPaused
        expr: |
          max by (job, destination) (consign_destination_paused_seconds) > 3600
          or max by (job, consumer) (consign_consumer_paused_seconds) > 3600
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: {{ or $labels.destination $labels.consumer }} has been paused for more than an hour"
          runbook: docs/operations/runbooks.md#stillpaused

      # As in NoRelay, the second half covers consumers whose processes have all exited. A Kafka record that is skipped
      # only moves the offset. So does a failed record, which is no progress.
      - alert: ConsumerStuck
        expr: |
          (
            max by (job, consumer) (consign_queue_messages) > 0
            unless on (job, consumer)
              sum by (job, consumer) (rate(consign_deliveries_total{result=~"applied|duplicate|stale|conflict"}[10m])) > 0
            unless on (job, consumer) (
              changes(consign_queue_offset[10m]) > 0
              unless on (job, consumer) rate(consign_deliveries_total[10m]) > 0
            )
            unless on (job, consumer) consign_consumer_paused_seconds > 0
            unless on (job, consumer) consign:external_consumer
          ) or (
            count by (job, consumer) (last_over_time(consign_deliveries_total{result="applied"}[1d]))
            unless on (job, consumer) consign_deliveries_total
            unless on (job, consumer) consign:external_consumer
            and on (job) consign_build_info
          )
        for: 10m
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: consumer {{ $labels.consumer }} is making no progress"
          runbook: docs/operations/runbooks.md#consumerstuck

      # An external service may sleep or retry on purpose. It makes progress if its offsets move, its backlog shrinks, or
      # the verification finds new records. Each process is compared with itself, because they poll at different times.
      - alert: ConsumerStuck
        expr: |
          max by (job, consumer) (consign_queue_messages) > 0
          and on (job, consumer) consign:external_consumer
          unless on (job, consumer) consign_queue_caught_up == 1
          unless on (job, consumer) changes(consign_queue_offset[10m]) > 0
          unless on (job, consumer) delta(consign_queue_messages[10m]) < 0
          unless on (job, consumer) delta(consign_matched_events[10m]) > 0
          unless on (job, consumer) consign_consumer_paused_seconds > 0
        for: 10m
        labels: { severity: ticket, external: "true" }
        annotations:
          summary: "{{ $labels.job }}: consumer {{ $labels.consumer }} is making no progress"
          runbook: docs/operations/runbooks.md#consumerstuck

      # The verification also knows the events that the broker no longer counts, such as those that a hanging reader holds.
      - alert: ConsumerStuck
        expr: |
          max by (job, consumer) (consign_late_events) > 0
          unless on (job, consumer) delta(consign_matched_events[5m]) > 0
          unless on (job, consumer) rate(consign_deliveries_total{result=~"applied|duplicate|stale|conflict"}[5m]) > 0
          unless on (job, consumer) changes(consign_queue_offset[5m]) > 0
          unless on (job, consumer) delta(consign_queue_messages[5m]) < 0
          unless on (job, consumer) consign_consumer_paused_seconds > 0
        for: 2m
        labels: { severity: ticket, kind: late }
        annotations:
          summary: "{{ $labels.job }}: sent events wait for consumer {{ $labels.consumer }}, which is making no progress ({{ $value }})"
          runbook: docs/operations/runbooks.md#consumerstuck

      # For a consumer that consign runs, Stalled also pages.
      - alert: QueueMissing
        expr: max by (job, consumer) (consign_queue_missing) == 1
        for: 2m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: the broker shows no queue or topic for consumer {{ $labels.consumer }}"
          runbook: docs/operations/runbooks.md#queuemissing

      # A failing message is dead-lettered only after another one succeeds, and a quiet service may have no other.
      - alert: MessagesParked
        expr: |
          max by (job, consumer) (consign_inbox_open{kind="parked"}) > 0
          unless on (job, consumer) sum by (job, consumer) (rate(consign_deliveries_total{result="applied"}[10m])) > 0
        for: 30m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: failed messages of consumer {{ $labels.consumer }} are waiting for a retry, and no message succeeds ({{ $value }})"
          runbook: docs/operations/runbooks.md#messagesparked

      - alert: AggregatesBlocked
        expr: max by (job, outbox, consumer) (consign_order_blocked_aggregates) > 0
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: >-
            {{ $labels.job }}: dead letters of {{ if $labels.outbox }}outbox {{ $labels.outbox }}
            {{- else }}consumer {{ $labels.consumer }}{{ end }} block aggregates ({{ $value }})
          runbook: docs/operations/runbooks.md#aggregatesblocked

      - alert: OperatorActionNeeded
        expr: |
          max by (job, outbox) (consign_outbox_events{status="dead"}) > 0
          or max by (job, consumer, kind) (consign_inbox_open{kind=~"dead|conflict"}) > 0
          or label_replace(max by (job, consumer) (consign_dead_queue_messages) > 0, "kind", "dead", "", "")
        for: 5m
        labels: { severity: ticket }
        annotations:
          summary: >-
            {{ $labels.job }}: {{ if $labels.outbox }}dead events in outbox {{ $labels.outbox }}
            {{- else if eq $labels.kind "dead" }}dead letters of consumer {{ $labels.consumer }}
            {{- else }}unresolved conflicts of consumer {{ $labels.consumer }}{{ end }} ({{ $value }})
          runbook: docs/operations/runbooks.md#operatoractionneeded

      - alert: PartitionLate
        expr: |
          max by (job, consumer) (consign_queue_partitions{state="late"}) > 0
          unless on (job, consumer) consign_queue_caught_up == 1
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: consumer {{ $labels.consumer }} is stuck or far behind in some partitions ({{ $value }})"
          runbook: docs/operations/runbooks.md#partitionlate

      # A consumer that continues after a loss only counts it, often before the first scrape.
      - alert: RecordsLost
        expr: |
          max by (job, consumer) (
            consign_queue_partitions{state="lost"} > 0
            or increase(consign_lost_ranges_total[15m]) > 0
            or (consign_lost_ranges_total > 0 unless consign_lost_ranges_total offset 15m)
          )
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: records were deleted before consumer {{ $labels.consumer }} read them"
          runbook: docs/operations/runbooks.md#recordslost

      - alert: LeasesExceeded
        expr: |
          sum by (job, outbox) (rate(consign_settles_total{result="fenced"}[15m]))
            > 0.001 * sum by (job, outbox) (rate(consign_settles_total[15m]))
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: relays of outbox {{ $labels.outbox }} exceed their leases, so events are published twice"
          runbook: docs/operations/runbooks.md#leasesexceeded

      - alert: HttpCallDuplicated
        expr: max by (job, destination) (consign_effects_open{kind="doubled"}) > 0
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: {{ $labels.destination }} executed HTTP calls twice ({{ $value }})"
          runbook: docs/operations/runbooks.md#httpcallduplicated

      # A retry or a lookup resolves most in-doubt calls within minutes.
      - alert: HttpCallsInDoubt
        expr: max by (job, outbox, destination) (consign_effects_open{kind="doubtful"}) > 0
        for: 15m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: the outcome of calls to provider {{ $labels.destination }} is unknown ({{ $value }})"
          runbook: docs/operations/runbooks.md#httpcallsindoubt

      # Needs no `for`, because the verification has already waited for the consumer.
      - alert: EventsNotApplied
        expr: |
          max by (job, consumer, kind) (consign_unapplied_events{kind=~"missing|overdue"}) > 0
          unless on (job, consumer) consign:external_consumer
        labels: { severity: page }
        annotations:
          summary: "{{ $labels.job }}: sent events are {{ $labels.kind }} at consumer {{ $labels.consumer }} ({{ $value }})"
          runbook: docs/operations/runbooks.md#eventsnotapplied

      # An external service may filter messages, retry them later or delete its records, which all look like a loss.
      - alert: EventsNotApplied
        expr: |
          max by (job, consumer, kind) (consign_unapplied_events{kind=~"missing|overdue"}) > 0
          and on (job, consumer) consign:external_consumer
        labels: { severity: ticket, external: "true" }
        annotations:
          summary: "{{ $labels.job }}: sent events are {{ $labels.kind }} at consumer {{ $labels.consumer }} ({{ $value }})"
          runbook: docs/operations/runbooks.md#eventsnotapplied

      # A loss and a pause also stop the verified time, and have their own alerts.
      - alert: VerificationStalled
        expr: |
          time() - max by (job, consumer) (consign_verified_timestamp_seconds) > 1800
            unless on (job, consumer) consign_unapplied_events{kind=~"missing|overdue"} > 0
            unless on (job, consumer) consign_consumer_paused_seconds > 0
        for: 10m
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: consumer {{ $labels.consumer }} is no longer verified, so lost events would go unnoticed"
          runbook: docs/operations/runbooks.md#verificationstalled

      - alert: Discrepancies
        expr: max by (job, check, kind) (consign_reconcile_discrepancies) > 0
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: check {{ $labels.check }} found keys that are {{ $labels.kind }} ({{ $value }})"
          runbook: docs/operations/runbooks.md#discrepancies

      # The hour allows for the first run, before which the check has never finished.
      - alert: ReconcileLate
        expr: |
          time() - max by (job, check) (consign_reconcile_finished_timestamp_seconds)
            > 2 * max by (job, check) (consign_reconcile_interval_seconds)
        for: 1h
        labels: { severity: ticket }
        annotations:
          summary: "{{ $labels.job }}: check {{ $labels.check }} is not finishing, so lost events would go unnoticed"
          runbook: docs/operations/runbooks.md#reconcilelate
