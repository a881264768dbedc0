# promtool test rules alerts.test.yml

rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: a healthy service raises no alert, even if its relay and consumer restart
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop",instance="a",version="1"}', values: "1x120" }
      - { series: 'consign_store_up{job="shop",instance="a",store="store"}', values: "1x120" }
      - { series: 'consign_destination_accepting{job="shop",instance="a",destination="main"}', values: "1x120" }
      - { series: 'consign_outbox_oldest_pending_seconds{job="shop",instance="a",outbox="outbox"}', values: "0 59 0x118" }
      - { series: 'consign_outbox_events{job="shop",instance="a",outbox="outbox",status="new"}', values: "3x120" }
      - { series: 'consign_outbox_events{job="shop",instance="a",outbox="outbox",status="dead"}', values: "0x120" }
      - { series: 'consign_claims_total{job="shop",instance="a",outbox="outbox"}', values: "0+60x59 0+60x60" }
      - { series: 'consign_settles_total{job="shop",instance="a",outbox="outbox",result="sent"}', values: "0+6000x59 0+6000x60" }
      - { series: 'consign_settles_total{job="shop",instance="a",outbox="outbox",result="fenced"}', values: "7x59 0+1x60" }
      - { series: 'consign_publishes_total{job="shop",instance="a",outbox="outbox",destination="main",outcome="unroutable"}', values: "9x59 0x60" }
      - { series: 'consign_queue_messages{job="shop",instance="a",consumer="points"}', values: "5x120" }
      - { series: 'consign_deliveries_total{job="shop",instance="a",consumer="points",result="applied"}', values: "0+60x59 0+60x60" }
      - { series: 'consign_inbox_open{job="shop",instance="a",consumer="points",kind="dead"}', values: "0x120" }
      - { series: 'consign_inbox_open{job="shop",instance="a",consumer="points",kind="conflict"}', values: "0x120" }
      - { series: 'consign_inbox_open{job="shop",instance="a",consumer="points",kind="parked"}', values: "2x120" }
    promql_expr_test:
      - { expr: 'ALERTS', eval_time: 20m, exp_samples: [] }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 58m, exp_samples: [] }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 62m, exp_samples: [] }
      - { expr: 'ALERTS{alertstate="firing"}', eval_time: 70m, exp_samples: [] }
      - { expr: 'count_over_time(ALERTS{alertstate="firing"}[2h])', eval_time: 2h, exp_samples: [] }

  # crates/cli/tests/chain/operations/stalled.rs breaks real processes, and checks that they export these series.
  - name: an outbox or consumer that cannot work for five minutes is stalled
    interval: 1m
    input_series:
      - { series: 'consign_stalled{job="healthy-relay",outbox="events"}', values: "0x10" }
      - { series: 'consign_stalled{job="broken-relay",outbox="events"}', values: "1x10" }
      - { series: 'consign_stalled{job="healthy-service",outbox="outbox"}', values: "0x10" }
      - { series: 'consign_stalled{job="healthy-service",consumer="points-award"}', values: "0x10" }
      - { series: 'consign_stalled{job="broken-consumer",outbox="outbox"}', values: "0x10" }
      - { series: 'consign_stalled{job="broken-consumer",consumer="points-award"}', values: "1x10" }
      - { series: 'consign_stalled{job="partly-paused",outbox="outbox"}', values: "0x10" }
      - { series: 'consign_stalled{job="partly-paused",consumer="points-award"}', values: "1x10" }
      - { series: 'consign_stalled{job="partly-paused",consumer="sms"}', values: "0x10" }
    alert_rule_test:
      - { alertname: Stalled, eval_time: 4m, exp_alerts: [] }
      - alertname: Stalled
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: page, job: broken-relay, outbox: events }
            exp_annotations:
              summary: "broken-relay: a relay of outbox events cannot work"
              runbook: docs/operations/runbooks.md#stalled
          - exp_labels: { severity: page, job: broken-consumer, consumer: points-award }
            exp_annotations:
              summary: "broken-consumer: consumer points-award cannot work"
              runbook: docs/operations/runbooks.md#stalled
          - exp_labels: { severity: page, job: partly-paused, consumer: points-award }
            exp_annotations:
              summary: "partly-paused: consumer points-award cannot work"
              runbook: docs/operations/runbooks.md#stalled

  - name: a relay that stands by does not hide a stalled leader, and a short stall raises no alert
    interval: 1m
    input_series:
      - { series: 'consign_stalled{job="shop",instance="a",outbox="outbox"}', values: "1x3 0 1x6 0x3" }
      - { series: 'consign_stalled{job="shop",instance="b",outbox="outbox"}', values: "0x15" }
    alert_rule_test:
      - { alertname: Stalled, eval_time: 9m, exp_alerts: [] }
      - alertname: Stalled
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, outbox: outbox }
            exp_annotations:
              summary: "shop: a relay of outbox outbox cannot work"
              runbook: docs/operations/runbooks.md#stalled
      - { alertname: Stalled, eval_time: 12m, exp_alerts: [] }

  - name: events that wait for more than a minute are late, whichever process reports them
    interval: 1m
    input_series:
      - { series: 'consign_outbox_oldest_pending_seconds{job="shop",instance="a",outbox="outbox"}', values: "0+60x15 0x10" }
      - { series: 'consign_outbox_oldest_pending_seconds{job="shop",instance="b",outbox="outbox"}', values: "_x25" }
    alert_rule_test:
      - { alertname: EventsLate, eval_time: 6m, exp_alerts: [] }
      - alertname: EventsLate
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, outbox: outbox }
            exp_annotations:
              summary: "shop: an event in outbox outbox has waited for 10m 0s"
              runbook: docs/operations/runbooks.md#eventslate
      - { alertname: EventsLate, eval_time: 17m, exp_alerts: [] }

  - name: one row that another program deleted alerts, and a small backlog does not
    interval: 1m
    input_series:
      - { series: 'consign_append_only_rows{job="shop",instance="a",outbox="outbox",state="waiting"}', values: "500x10" }
      - { series: 'consign_append_only_rows{job="shop",instance="a",outbox="outbox",state="deleted_by_others"}', values: "1x10" }
    alert_rule_test:
      - alertname: AppendOnlyRows
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, outbox: outbox, state: deleted_by_others }
            exp_annotations:
              summary: "shop: the append-only table of outbox outbox has rows in the state deleted_by_others"
              runbook: docs/operations/runbooks.md#appendonlyrows

  - name: an idle relay alerts while events wait, even if another service has an outbox with the same name
    interval: 1m
    input_series:
      - { series: 'consign_outbox_events{job="shop",instance="a",outbox="outbox",status="new"}', values: "1x30" }
      - { series: 'consign_claims_total{job="shop",instance="a",outbox="outbox"}', values: "0+60x10 600x20" }
      - { series: 'consign_destination_accepting{job="shop",instance="a",destination="main"}', values: "1x30" }
      - { series: 'consign_outbox_events{job="bank",instance="b",outbox="outbox",status="new"}', values: "1x30" }
      - { series: 'consign_claims_total{job="bank",instance="b",outbox="outbox"}', values: "0+60x30" }
    alert_rule_test:
      - { alertname: NoRelay, eval_time: 15m, exp_alerts: [] }
      - alertname: NoRelay
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, outbox: outbox }
            exp_annotations:
              summary: "shop: no relay is claiming events from outbox outbox"
              runbook: docs/operations/runbooks.md#norelay

  - name: relays that have exited alert while consumers of the service still run
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop",instance="relay",version="1"}', values: "1x10 stale" }
      - { series: 'consign_outbox_events{job="shop",instance="relay",outbox="outbox",status="new"}', values: "0x10 stale" }
      - { series: 'consign_claims_total{job="shop",instance="relay",outbox="outbox"}', values: "0+60x10 stale" }
      - { series: 'consign_build_info{job="shop",instance="consumer",version="1"}', values: "1x60" }
    alert_rule_test:
      - { alertname: NoRelay, eval_time: 10m, exp_alerts: [] }
      - alertname: NoRelay
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, outbox: outbox }
            exp_annotations:
              summary: "shop: no relay is claiming events from outbox outbox"
              runbook: docs/operations/runbooks.md#norelay
      - { alertname: ProcessDown, eval_time: 30m, exp_alerts: [] }

  - name: an unavailable broker raises only one alert, although relays also stop claiming
    interval: 1m
    input_series:
      - { series: 'consign_destination_accepting{job="shop",instance="a",destination="main"}', values: "1x10 0x20 1x10" }
      - { series: 'consign_outbox_events{job="shop",instance="a",outbox="outbox",status="new"}', values: "1x40" }
      - { series: 'consign_claims_total{job="shop",instance="a",outbox="outbox"}', values: "0+60x10 600x20 600+60x10" }
    alert_rule_test:
      - { alertname: DestinationUnavailable, eval_time: 14m, exp_alerts: [] }
      - alertname: DestinationUnavailable
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, destination: main }
            exp_annotations:
              summary: "shop: the broker or HTTP provider of destination main is unreachable, blocked or keeps failing"
              runbook: docs/operations/runbooks.md#destinationunavailable
      - { alertname: NoRelay, eval_time: 25m, exp_alerts: [] }
      - { alertname: DestinationUnavailable, eval_time: 35m, exp_alerts: [] }
      - { alertname: NoRelay, eval_time: 35m, exp_alerts: [] }

  - name: no process has ever been scraped
    interval: 1m
    alert_rule_test:
      - { alertname: ProcessDown, eval_time: 4m, exp_alerts: [] }
      - alertname: ProcessDown
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: page }
            exp_annotations:
              summary: "consign: Prometheus cannot scrape any process"
              runbook: docs/operations/runbooks.md#processdown
      - { alertname: EventsLate, eval_time: 6m, exp_alerts: [] }
      - { alertname: NoRelay, eval_time: 6m, exp_alerts: [] }
      - { alertname: DatabaseUnavailable, eval_time: 6m, exp_alerts: [] }

  - name: the only service stops responding
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop",instance="a",version="1"}', values: "1x10 stale" }
    alert_rule_test:
      - alertname: ProcessDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: page, job: shop }
            exp_annotations:
              summary: "shop: Prometheus cannot scrape any process"
              runbook: docs/operations/runbooks.md#processdown

  - name: a service that stops responding raises one alert, and a service that is updated raises none
    interval: 1m
    input_series:
      - { series: 'consign_claims_total{job="shop",instance="a",outbox="outbox"}', values: "0+60x10 stale" }
      - { series: 'consign_deliveries_total{job="shop",instance="a",consumer="points",result="applied"}', values: "0+60x10 stale" }
      - { series: 'consign_build_info{job="shop",instance="a",version="1"}', values: "1x10 stale" }
      - { series: 'consign_build_info{job="bank",instance="b",version="1"}', values: "1x10 stale" }
      - { series: 'consign_build_info{job="bank",instance="b",version="2"}', values: "_x10 1x30" }
    alert_rule_test:
      - { alertname: ProcessDown, eval_time: 10m, exp_alerts: [] }
      - alertname: ProcessDown
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: page, job: shop }
            exp_annotations:
              summary: "shop: Prometheus cannot scrape any process"
              runbook: docs/operations/runbooks.md#processdown
      - { alertname: NoRelay, eval_time: 30m, exp_alerts: [] }
      - { alertname: ConsumerStuck, eval_time: 30m, exp_alerts: [] }

  - name: an unavailable database alerts, and its missing metrics raise no further alerts
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop",instance="a",version="1"}', values: "1x30" }
      - { series: 'consign_store_up{job="shop",instance="a",store="store"}', values: "1x10 0x10 1x10" }
      - { series: 'consign_store_up{job="shop",instance="a",store="outbox.eu"}', values: "1x30" }
      - { series: 'consign_outbox_events{job="shop",instance="a",outbox="outbox",status="new"}', values: "1x10 stale _x9 1x10" }
      - { series: 'consign_claims_total{job="shop",instance="a",outbox="outbox"}', values: "0+60x10 600x10 600+60x10" }
    alert_rule_test:
      - { alertname: DatabaseUnavailable, eval_time: 11m, exp_alerts: [] }
      - alertname: DatabaseUnavailable
        eval_time: 15m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, store: store }
            exp_annotations:
              summary: "shop: the database store is unavailable"
              runbook: docs/operations/runbooks.md#databaseunavailable
      - { alertname: NoRelay, eval_time: 19m, exp_alerts: [] }
      - { alertname: DatabaseUnavailable, eval_time: 25m, exp_alerts: [] }

  - name: a consumer without progress alerts; duplicates count as progress, and failures do not
    interval: 1m
    input_series:
      - { series: 'consign_queue_messages{job="shop",instance="a",consumer="points"}', values: "8x60" }
      - { series: 'consign_deliveries_total{job="shop",instance="a",consumer="points",result="applied"}', values: "50x60" }
      - { series: 'consign_deliveries_total{job="shop",instance="a",consumer="points",result="returned"}', values: "0+9x60" }
      - { series: 'consign_queue_messages{job="shop",instance="a",consumer="sms"}', values: "8x60" }
      - { series: 'consign_deliveries_total{job="shop",instance="a",consumer="sms",result="applied"}', values: "50x60" }
      - { series: 'consign_deliveries_total{job="shop",instance="a",consumer="sms",result="duplicate"}', values: "0+9x60" }
    alert_rule_test:
      - { alertname: ConsumerStuck, eval_time: 9m, exp_alerts: [] }
      - alertname: ConsumerStuck
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, consumer: points }
            exp_annotations:
              summary: "shop: consumer points is making no progress"
              runbook: docs/operations/runbooks.md#consumerstuck

  - name: lost records alert at once, and a late partition after a while
    interval: 1m
    input_series:
      - { series: 'consign_queue_partitions{job="shop",instance="a",consumer="points",state="late"}', values: "1x30" }
      - { series: 'consign_queue_partitions{job="shop",instance="a",consumer="points",state="lost"}', values: "0x9 1x20" }
      - { series: 'consign_lost_ranges_total{job="shop",instance="a",consumer="sms"}', values: "_x40 1x40" }
    alert_rule_test:
      - { alertname: PartitionLate, eval_time: 14m, exp_alerts: [] }
      - alertname: PartitionLate
        eval_time: 20m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, consumer: points }
            exp_annotations:
              summary: "shop: consumer points is stuck or far behind in some partitions (1)"
              runbook: docs/operations/runbooks.md#partitionlate
      - { alertname: RecordsLost, eval_time: 9m, exp_alerts: [] }
      - alertname: RecordsLost
        eval_time: 11m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, consumer: points }
            exp_annotations:
              summary: "shop: records were deleted before consumer points read them"
              runbook: docs/operations/runbooks.md#recordslost
      - alertname: RecordsLost
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, consumer: sms }
            exp_annotations:
              summary: "shop: records were deleted before consumer sms read them"
              runbook: docs/operations/runbooks.md#recordslost
      - { alertname: RecordsLost, eval_time: 70m, exp_alerts: [] }

  - name: consumers that have exited alert while a relay of the service still runs
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop",instance="relay",version="1"}', values: "1x60" }
      - { series: 'consign_deliveries_total{job="shop",instance="consumer",consumer="points",result="applied"}', values: "0+5x10 stale" }
      - { series: 'consign_deliveries_total{job="shop",instance="other",consumer="sms",result="applied"}', values: "0x60" }
    alert_rule_test:
      - { alertname: ConsumerStuck, eval_time: 20m, exp_alerts: [] }
      - alertname: ConsumerStuck
        eval_time: 30m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, consumer: points }
            exp_annotations:
              summary: "shop: consumer points is making no progress"
              runbook: docs/operations/runbooks.md#consumerstuck

  - name: unroutable messages alert, even right after startup
    interval: 1m
    input_series:
      - { series: 'consign_publishes_total{job="shop",instance="a",outbox="outbox",destination="main",outcome="unroutable"}', values: "9x20 0 4x20" }
      - { series: 'consign_publishes_total{job="shop",instance="a",outbox="outbox",destination="main",outcome="confirmed"}', values: "0+9x41" }
    alert_rule_test:
      - { alertname: Unroutable, eval_time: 20m, exp_alerts: [] }
      - alertname: Unroutable
        eval_time: 25m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, destination: main }
            exp_annotations:
              summary: "shop: the broker has no queue bound for some messages to destination main"
              runbook: docs/operations/runbooks.md#unroutable
      - { alertname: Unroutable, eval_time: 35m, exp_alerts: [] }

  - name: dead letters and conflicts alert until they are resolved
    interval: 1m
    input_series:
      - { series: 'consign_outbox_events{job="shop",instance="a",outbox="outbox",status="dead"}', values: "0 2x20 0x10" }
      - { series: 'consign_outbox_events{job="shop",instance="b",outbox="outbox",status="dead"}', values: "0 2x20 0x10" }
      - { series: 'consign_inbox_open{job="shop",instance="a",consumer="points",kind="dead"}', values: "0 1x20 0x10" }
      - { series: 'consign_inbox_open{job="shop",instance="a",consumer="points",kind="conflict"}', values: "0 3x20 0x10" }
      - { series: 'consign_inbox_open{job="shop",instance="a",consumer="points",kind="parked"}', values: "7x31" }
      - { series: 'consign_dead_queue_messages{job="shop",instance="a",consumer="billing"}', values: "0 4x20 0x10" }
    alert_rule_test:
      - { alertname: OperatorActionNeeded, eval_time: 5m, exp_alerts: [] }
      - alertname: OperatorActionNeeded
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, outbox: outbox }
            exp_annotations:
              summary: "shop: dead events in outbox outbox (2)"
              runbook: docs/operations/runbooks.md#operatoractionneeded
          - exp_labels: { severity: ticket, job: shop, consumer: points, kind: dead }
            exp_annotations:
              summary: "shop: dead letters of consumer points (1)"
              runbook: docs/operations/runbooks.md#operatoractionneeded
          - exp_labels: { severity: ticket, job: shop, consumer: points, kind: conflict }
            exp_annotations:
              summary: "shop: unresolved conflicts of consumer points (3)"
              runbook: docs/operations/runbooks.md#operatoractionneeded
          - exp_labels: { severity: ticket, job: shop, consumer: billing, kind: dead }
            exp_annotations:
              summary: "shop: dead letters of consumer billing (4)"
              runbook: docs/operations/runbooks.md#operatoractionneeded
      - { alertname: OperatorActionNeeded, eval_time: 25m, exp_alerts: [] }

  - name: aggregates that a dead letter blocks alert, in an outbox and at a consumer
    interval: 1m
    input_series:
      - { series: 'consign_order_blocked_aggregates{job="shop",instance="a",outbox="outbox"}', values: "0 2x20 0x10" }
      - { series: 'consign_order_blocked_aggregates{job="shop",instance="a",consumer="points"}', values: "0 3x20 0x10" }
      - { series: 'consign_order_blocked_aggregates{job="shop",instance="b",consumer="points"}', values: "0 3x20 0x10" }
      - { series: 'consign_order_blocked_aggregates{job="shop",instance="a",consumer="sms"}', values: "0x31" }
    alert_rule_test:
      - { alertname: AggregatesBlocked, eval_time: 5m, exp_alerts: [] }
      - alertname: AggregatesBlocked
        eval_time: 10m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, outbox: outbox }
            exp_annotations:
              summary: "shop: dead letters of outbox outbox block aggregates (2)"
              runbook: docs/operations/runbooks.md#aggregatesblocked
          - exp_labels: { severity: ticket, job: shop, consumer: points }
            exp_annotations:
              summary: "shop: dead letters of consumer points block aggregates (3)"
              runbook: docs/operations/runbooks.md#aggregatesblocked
      - { alertname: AggregatesBlocked, eval_time: 25m, exp_alerts: [] }

  - name: failing messages alert while no other message succeeds
    interval: 1m
    input_series:
      - { series: 'consign_inbox_open{job="shop",instance="a",consumer="points",kind="parked"}', values: "4x60" }
      - { series: 'consign_deliveries_total{job="shop",instance="a",consumer="points",result="applied"}', values: "50x60" }
      - { series: 'consign_inbox_open{job="shop",instance="a",consumer="sms",kind="parked"}', values: "4x60" }
      - { series: 'consign_deliveries_total{job="shop",instance="a",consumer="sms",result="applied"}', values: "0+1x60" }
    alert_rule_test:
      - { alertname: MessagesParked, eval_time: 29m, exp_alerts: [] }
      - alertname: MessagesParked
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, consumer: points }
            exp_annotations:
              summary: "shop: failed messages of consumer points are waiting for a retry, and no message succeeds (4)"
              runbook: docs/operations/runbooks.md#messagesparked

  - name: losing more than one lease in a thousand alerts, and losing a single lease does not
    interval: 1m
    input_series:
      - { series: 'consign_settles_total{job="shop",instance="a",outbox="outbox",result="sent"}', values: "0+1000x60" }
      - { series: 'consign_settles_total{job="shop",instance="a",outbox="outbox",result="fenced"}', values: "0+5x60" }
      - { series: 'consign_settles_total{job="bank",instance="b",outbox="outbox",result="sent"}', values: "0+1000x60" }
      - { series: 'consign_settles_total{job="bank",instance="b",outbox="outbox",result="fenced"}', values: "0x20 1x40" }
    alert_rule_test:
      - { alertname: LeasesExceeded, eval_time: 10m, exp_alerts: [] }
      - alertname: LeasesExceeded
        eval_time: 40m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, outbox: outbox }
            exp_annotations:
              summary: "shop: relays of outbox outbox exceed their leases, so events are published twice"
              runbook: docs/operations/runbooks.md#leasesexceeded

  - name: missing events and a stalled verification alert, and unmatched events or a pause do not
    interval: 1m
    input_series:
      - { series: 'consign_unapplied_events{job="shop",instance="a",consumer="points",kind="missing"}', values: "5x60" }
      - { series: 'consign_unapplied_events{job="shop",instance="b",consumer="points",kind="missing"}', values: "5x60" }
      - { series: 'consign_verified_timestamp_seconds{job="shop",consumer="points"}', values: "0x60" }
      - { series: 'consign_unapplied_events{job="shop",consumer="sms",kind="unmatched"}', values: "9x60" }
      - { series: 'consign_verified_timestamp_seconds{job="shop",consumer="sms"}', values: "0+60x60" }
      - { series: 'consign_verified_timestamp_seconds{job="shop",consumer="mail"}', values: "0x60" }
      - { series: 'consign_consumer_paused_seconds{job="shop",consumer="mail"}', values: "1+60x60" }
      - { series: 'consign_verified_timestamp_seconds{job="shop",consumer="billing"}', values: "0x60" }
    alert_rule_test:
      - alertname: EventsNotApplied
        eval_time: 1m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, consumer: points, kind: missing }
            exp_annotations:
              summary: "shop: sent events are missing at consumer points (5)"
              runbook: docs/operations/runbooks.md#eventsnotapplied
      - { alertname: VerificationStalled, eval_time: 35m, exp_alerts: [] }
      - alertname: VerificationStalled
        eval_time: 45m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, consumer: billing }
            exp_annotations:
              summary: "shop: consumer billing is no longer verified, so lost events would go unnoticed"
              runbook: docs/operations/runbooks.md#verificationstalled

  - name: discrepancies raise one alert for all processes, until a run finds none
    interval: 1m
    input_series:
      - { series: 'consign_reconcile_discrepancies{job="shop",instance="a",check="points",kind="missing"}', values: "3x10 0x10" }
      - { series: 'consign_reconcile_discrepancies{job="shop",instance="b",check="points",kind="missing"}', values: "3x10 0x10" }
      - { series: 'consign_reconcile_discrepancies{job="shop",instance="a",check="points",kind="extra"}', values: "0x20" }
    alert_rule_test:
      - alertname: Discrepancies
        eval_time: 5m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, check: points, kind: missing }
            exp_annotations:
              summary: "shop: check points found keys that are missing (3)"
              runbook: docs/operations/runbooks.md#discrepancies
      - { alertname: Discrepancies, eval_time: 15m, exp_alerts: [] }

  - name: a scheduled check that never finishes alerts, and finished or unscheduled checks do not
    interval: 1m
    input_series:
      - { series: 'consign_reconcile_finished_timestamp_seconds{job="shop",check="points"}', values: "0x100" }
      - { series: 'consign_reconcile_interval_seconds{job="shop",check="points"}', values: "600x100" }
      - { series: 'consign_reconcile_finished_timestamp_seconds{job="shop",check="sms"}', values: "0+60x100" }
      - { series: 'consign_reconcile_interval_seconds{job="shop",check="sms"}', values: "600x100" }
      - { series: 'consign_reconcile_finished_timestamp_seconds{job="bank",check="points"}', values: "0x100" }
    alert_rule_test:
      - { alertname: ReconcileLate, eval_time: 70m, exp_alerts: [] }
      - alertname: ReconcileLate
        eval_time: 90m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, check: points }
            exp_annotations:
              summary: "shop: check points is not finishing, so lost events would go unnoticed"
              runbook: docs/operations/runbooks.md#reconcilelate

  - name: a call that was executed twice alerts, and an in-doubt call does not count as one
    interval: 1m
    input_series:
      - { series: 'consign_effects_open{job="shop",destination="refunds",kind="doubled"}', values: "0 0 1 1" }
      - { series: 'consign_effects_open{job="shop",destination="sms",kind="doubtful"}', values: "5x3" }
    alert_rule_test:
      - { alertname: HttpCallDuplicated, eval_time: 1m, exp_alerts: [] }
      - alertname: HttpCallDuplicated
        eval_time: 3m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, destination: refunds }
            exp_annotations:
              summary: "shop: refunds executed HTTP calls twice (1)"
              runbook: docs/operations/runbooks.md#httpcallduplicated

  - name: a provider that keeps failing alerts, and so do its in-doubt calls unless they are resolved soon
    interval: 1m
    input_series:
      - { series: 'consign_destination_accepting{job="shop",destination="refunds"}', values: "0x20 1x10" }
      - { series: 'consign_effects_open{job="shop",outbox="outbox",destination="refunds",kind="doubtful"}', values: "3x20 0x10" }
      - { series: 'consign_effects_open{job="shop",outbox="outbox",destination="sms",kind="doubtful"}', values: "1x9 0 1x9 0x10" }
    alert_rule_test:
      - alertname: DestinationUnavailable
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: page, job: shop, destination: refunds }
            exp_annotations:
              summary: "shop: the broker or HTTP provider of destination refunds is unreachable, blocked or keeps failing"
              runbook: docs/operations/runbooks.md#destinationunavailable
      - { alertname: HttpCallsInDoubt, eval_time: 14m, exp_alerts: [] }
      - alertname: HttpCallsInDoubt
        eval_time: 18m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, outbox: outbox, destination: refunds }
            exp_annotations:
              summary: "shop: the outcome of calls to provider refunds is unknown (3)"
              runbook: docs/operations/runbooks.md#httpcallsindoubt
      - { alertname: HttpCallsInDoubt, eval_time: 22m, exp_alerts: [] }

  - name: a single event that keeps failing or has no route alerts, unless another process has its route
    interval: 1m
    input_series:
      - { series: 'consign_outbox_failing_events{job="shop",instance="a",outbox="outbox",destination="refunds"}', values: "1x10 0x5" }
      - { series: 'consign_outbox_failing_events{job="shop",instance="a",outbox="outbox",destination="main"}', values: "9 9 0x13" }
      - { series: 'consign_outbox_unrouted_events{job="shop",instance="a",outbox="outbox"}', values: "1x15" }
      - { series: 'consign_outbox_unrouted_events{job="shop",instance="b",outbox="outbox"}', values: "1x10 0x5" }
    alert_rule_test:
      - alertname: EventsFailing
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, outbox: outbox, destination: refunds }
            exp_annotations:
              summary: "shop: events of outbox outbox fail at destination refunds (1)"
              runbook: docs/operations/runbooks.md#eventsfailing
      - alertname: EventsWithoutRoute
        eval_time: 6m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, outbox: outbox }
            exp_annotations:
              summary: "shop: no route matches some events of outbox outbox (1)"
              runbook: docs/operations/runbooks.md#eventswithoutroute
      - { alertname: EventsFailing, eval_time: 12m, exp_alerts: [] }
      - { alertname: EventsWithoutRoute, eval_time: 12m, exp_alerts: [] }

  - name: a pause alerts after an hour, and is not taken for a stuck relay or consumer
    interval: 1m
    input_series:
      - { series: 'consign_destination_paused_seconds{job="shop",instance="a",destination="main"}', values: "1x70" }
      - { series: 'consign_consumer_paused_seconds{job="shop",instance="a",consumer="points"}', values: "1+60x70" }
      - { series: 'consign_outbox_events{job="shop",instance="a",outbox="outbox",status="new"}', values: "3x70" }
      - { series: 'consign_queue_messages{job="shop",instance="a",consumer="points"}', values: "5x70" }
    alert_rule_test:
      - { alertname: NoRelay, eval_time: 30m, exp_alerts: [] }
      - { alertname: ConsumerStuck, eval_time: 30m, exp_alerts: [] }
      - { alertname: StillPaused, eval_time: 59m, exp_alerts: [] }
      - alertname: StillPaused
        eval_time: 61m
        exp_alerts:
          - exp_labels: { severity: ticket, job: shop, consumer: points }
            exp_annotations:
              summary: "shop: points has been paused for more than an hour"
              runbook: docs/operations/runbooks.md#stillpaused

  - name: no healthy system pages, except a consumer of consign that is scaled to zero
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop"}', values: "1x30" }
      # Two services: neither names the other, the consumer names the producer, and the producer names the consumer.
      - { series: 'consign_queue_messages{job="shop",consumer="unrelated"}', values: "1x30" }
      - { series: 'consign_deliveries_total{job="shop",consumer="unrelated",result="applied"}', values: "0+9x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="names-producer"}', values: "1x30" }
      - { series: 'consign_deliveries_total{job="shop",consumer="names-producer",result="applied"}', values: "0+9x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="names-producer",kind="missing"}', values: "0x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="billing/named"}', values: "0x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="billing/named",kind="missing"}', values: "0x30" }
      # Automatic commits keep the lag of a Kafka group above 0.
      - { series: 'consign_consumer_external{job="shop",consumer="ignores-type"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="ignores-type"}', values: "2x30" }
      - { series: 'consign_queue_offset{job="shop",consumer="ignores-type"}', values: "0+20x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="ignores-type",kind="unmatched"}', values: "0+3x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="retries-later"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="retries-later"}', values: "1x30" }
      - { series: 'consign_queue_offset{job="shop",consumer="retries-later"}', values: "0+20x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="retries-later",kind="missing"}', values: "0x3 1x1 0x24" }
      - { series: 'consign_consumer_external{job="shop",consumer="pauses-partition"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="pauses-partition"}', values: "0+9x5 1x24" }
      - { series: 'consign_queue_offset{job="shop",consumer="pauses-partition"}', values: "0x5 50+9x24" }
      - { series: 'consign_queue_partitions{job="shop",consumer="pauses-partition",state="late"}', values: "0 1x4 0x24" }
      - { series: 'consign_consumer_external{job="shop",consumer="nightly-batch"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="nightly-batch"}', values: "0+9x30" }
      # docs/operations/monitoring.md has the silence for this one.
      - { series: 'consign_queue_messages{job="shop",consumer="scaled-to-zero"}', values: "0x30" }
      - { series: 'consign_deliveries_total{job="shop",consumer="scaled-to-zero",result="applied"}', values: "0+9x5 stale" }
      - { series: 'consign_consumer_external{job="shop",consumer="long-job"}', values: "1x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="long-job",kind="overdue"}', values: "0x3 1x1 0x24" }
      - { series: 'consign_queue_messages{job="shop",consumer="redeployed"}', values: "3x30" }
      - { series: 'consign_deliveries_total{job="shop",consumer="redeployed",instance="a",result="applied"}', values: "0+9x9 stale" }
      - { series: 'consign_deliveries_total{job="shop",consumer="redeployed",instance="b",result="applied"}', values: "_x12 0+9x18" }
      # A release that does not know superseded records reports them as missing.
      - { series: 'consign_consumer_external{job="shop",consumer="compacted"}', values: "1x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="compacted",kind="missing"}', values: "0x3 18x26" }
      - { series: 'consign_queue_messages{job="shop",consumer="wildcard-bindings"}', values: "1x30" }
      - { series: 'consign_deliveries_total{job="shop",consumer="wildcard-bindings",result="applied"}', values: "0+9x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="wildcard-bindings",kind="missing"}', values: "0x30" }
      - { series: 'consign_verified_timestamp_seconds{job="shop",consumer="uuid-source"}', values: "_x5 240+60x25" }
      - { series: 'consign_consumer_external{job="shop",consumer="quick-start"}', values: "0x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="quick-start",kind="unmatched"}', values: "0+1x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="filters-payload"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="filters-payload"}', values: "2x30" }
      - { series: 'consign_queue_offset{job="shop",consumer="filters-payload"}', values: "0+20x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="filters-payload",kind="missing"}', values: "0+1x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="cleans-inbox"}', values: "1x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="cleans-inbox",kind="missing"}', values: "0x5 2x24" }
      - { series: 'consign_consumer_external{job="shop",consumer="burst"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="burst"}', values: "0 3000-100x29" }
      - { series: 'consign_deliveries_total{job="shop",consumer="bad-payload",result="applied"}', values: "0+9x30" }
      - { series: 'consign_inbox_open{job="shop",consumer="bad-payload",kind="dead"}', values: "0 1x29" }
    promql_expr_test:
      - expr: group by (alertname, consumer, severity) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="EventsNotApplied",consumer="retries-later",severity="ticket"}', value: 1 }
          - { labels: '{alertname="EventsNotApplied",consumer="long-job",severity="ticket"}', value: 1 }
          - { labels: '{alertname="EventsNotApplied",consumer="compacted",severity="ticket"}', value: 1 }
          - { labels: '{alertname="EventsNotApplied",consumer="filters-payload",severity="ticket"}', value: 1 }
          - { labels: '{alertname="EventsNotApplied",consumer="cleans-inbox",severity="ticket"}', value: 1 }
          - { labels: '{alertname="ConsumerStuck",consumer="nightly-batch",severity="ticket"}', value: 1 }
          - { labels: '{alertname="OperatorActionNeeded",consumer="bad-payload",severity="ticket"}', value: 1 }
          - { labels: '{alertname="ConsumerStuck",consumer="scaled-to-zero",severity="page"}', value: 1 }

  - name: an external consumer is judged by its progress, whichever replicas report it
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop"}', values: "1x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="stopped",instance="a"}', values: "1x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="stopped",instance="b"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="stopped",instance="a"}', values: "1+9x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="stopped",instance="b"}', values: "5+9x7 stale" }
      - { series: 'consign_queue_offset{job="shop",consumer="stopped",instance="a"}', values: "70x30" }
      - { series: 'consign_queue_offset{job="shop",consumer="stopped",instance="b"}', values: "70x7 stale" }
      - { series: 'consign_matched_events{job="shop",consumer="stopped"}', values: "70x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="slow"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="slow"}', values: "1+9x30" }
      - { series: 'consign_matched_events{job="shop",consumer="slow"}', values: "0+1x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="paused"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="paused"}', values: "1+9x30" }
      - { series: 'consign_consumer_paused_seconds{job="shop",consumer="paused"}', values: "1+60x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="became-external"}', values: "0x5 1x24" }
      - { series: 'consign_deliveries_total{job="shop",consumer="became-external",result="applied"}', values: "0+9x5 stale" }
      - { series: 'consign_consumer_external{job="shop",consumer="queue-deleted"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="queue-deleted"}', values: "0x5 stale" }
      - { series: 'consign_queue_missing{job="shop",consumer="queue-deleted"}', values: "0x5 1x2 0x21" }
      - { series: 'consign_queue_missing{job="shop",consumer="queue-recreated"}', values: "0x5 1 0x23" }
    promql_expr_test:
      - expr: group by (alertname, consumer, severity) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ConsumerStuck",consumer="stopped",severity="ticket"}', value: 1 }
          - { labels: '{alertname="QueueMissing",consumer="queue-deleted",severity="ticket"}', value: 1 }

  - name: only the consumers that are known to be external stop paging
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop"}', values: "1x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="external"}', values: "1x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="external",kind="missing"}', values: "5x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="own"}', values: "0x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="own",kind="missing"}', values: "5x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="own:pushed"}', values: "0x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="own:pushed",kind="missing"}', values: "5x30" }
      - { series: 'consign_unapplied_events{job="shop",consumer="unmarked",kind="overdue"}', values: "5x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="became-own",instance="a"}', values: "1x5 stale" }
      - { series: 'consign_consumer_external{job="shop",consumer="became-own",instance="b"}', values: "_x5 0x25" }
      - { series: 'consign_unapplied_events{job="shop",consumer="became-own",instance="b",kind="missing"}', values: "_x5 5x25" }
    promql_expr_test:
      - expr: group by (alertname, consumer, severity) (last_over_time(ALERTS{alertstate="firing"}[1h]))
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="EventsNotApplied",consumer="external",severity="ticket"}', value: 1 }
          - { labels: '{alertname="EventsNotApplied",consumer="own",severity="page"}', value: 1 }
          - { labels: '{alertname="EventsNotApplied",consumer="own:pushed",severity="page"}', value: 1 }
          - { labels: '{alertname="EventsNotApplied",consumer="unmarked",severity="page"}', value: 1 }
          - { labels: '{alertname="EventsNotApplied",consumer="became-own",severity="page"}', value: 1 }

  - name: skipped records are progress, and failed records are not
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="skips"}', values: "5x30" }
      - { series: 'consign_queue_offset{job="shop",consumer="skips"}', values: "0+99x30" }
      - { series: 'consign_deliveries_total{job="shop",consumer="skips",result="parked"}', values: "0x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="fails"}', values: "5x30" }
      - { series: 'consign_queue_offset{job="shop",consumer="fails"}', values: "0+99x30" }
      - { series: 'consign_deliveries_total{job="shop",consumer="fails",result="parked"}', values: "0+9x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="hangs"}', values: "5x30" }
      - { series: 'consign_queue_offset{job="shop",consumer="hangs"}', values: "7x30" }
      - { series: 'consign_deliveries_total{job="shop",consumer="hangs",result="parked"}', values: "0x30" }
    promql_expr_test:
      - expr: group by (alertname, consumer, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ConsumerStuck",consumer="fails",severity="page"}', value: 1 }
          - { labels: '{alertname="ConsumerStuck",consumer="hangs",severity="page"}', value: 1 }

  - name: a transaction marker at the end of a topic raises no alert, and an unread event does
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop"}', values: "1x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="marker"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="marker"}', values: "1x30" }
      - { series: 'consign_queue_partitions{job="shop",consumer="marker",state="late"}', values: "1x30" }
      - { series: 'consign_queue_caught_up{job="shop",consumer="marker"}', values: "1x30" }
      - { series: 'consign_consumer_external{job="shop",consumer="event"}', values: "1x30" }
      - { series: 'consign_queue_messages{job="shop",consumer="event"}', values: "1x30" }
      - { series: 'consign_queue_partitions{job="shop",consumer="event",state="late"}', values: "1x30" }
      - { series: 'consign_queue_caught_up{job="shop",consumer="event"}', values: "0x30" }
    promql_expr_test:
      - expr: group by (alertname, consumer, severity) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - { labels: '{alertname="ConsumerStuck",consumer="event",severity="ticket"}', value: 1 }
          - { labels: '{alertname="PartitionLate",consumer="event",severity="ticket"}', value: 1 }

  - name: late events open a ticket unless their consumer makes progress or is paused
    interval: 1m
    input_series:
      - { series: 'consign_build_info{job="shop"}', values: "1x30" }
      - { series: 'consign_late_events{job="shop",consumer="hangs"}', values: "0x5 9x24" }
      - { series: 'consign_queue_messages{job="shop",consumer="hangs"}', values: "0x30" }
      - { series: 'consign_late_events{job="shop",consumer="slow"}', values: "0x5 9x24" }
      - { series: 'consign_matched_events{job="shop",consumer="slow"}', values: "0+1x30" }
      - { series: 'consign_late_events{job="shop",consumer="rewound"}', values: "0x5 9x24" }
      - { series: 'consign_deliveries_total{job="shop",consumer="rewound",result="duplicate"}', values: "0+9x30" }
      - { series: 'consign_late_events{job="shop",consumer="skips"}', values: "0x5 9x24" }
      - { series: 'consign_queue_offset{job="shop",consumer="skips"}', values: "0+9x30" }
      - { series: 'consign_late_events{job="shop",consumer="drains"}', values: "0x5 9x24" }
      - { series: 'consign_queue_messages{job="shop",consumer="drains"}', values: "900-9x30" }
      - { series: 'consign_late_events{job="shop",consumer="paused"}', values: "0x5 9x24" }
      - { series: 'consign_consumer_paused_seconds{job="shop",consumer="paused"}', values: "1+60x30" }
    promql_expr_test:
      - expr: group by (alertname, consumer, severity) (ALERTS{alertstate="firing"})
        eval_time: 8m
        exp_samples:
          - { labels: '{alertname="ConsumerStuck",consumer="hangs",severity="ticket"}', value: 1 }
