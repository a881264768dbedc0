//! The names and help texts of all metrics. `docs/reference/metrics.md` also lists their labels.

use super::Metric;

macro_rules! catalog {
    ($($constant:ident = $name:literal $help:literal;)*) => {
        $(#[doc = $help]
        pub const $constant: Metric = Metric { name: $name, help: $help };)*

        /// All metrics.
        pub const ALL: &[Metric] = &[$($constant),*];
    };
}

catalog! {
    BUILD_INFO = "consign_build_info" "Always 1; the version is a label.";
    STORE_UP = "consign_store_up" "1 if the database answered the last query, else 0.";
    STALLED = "consign_stalled" "1 while this process cannot do the work of the outbox or consumer, else 0.";
    OLDEST_PENDING = "consign_outbox_oldest_pending_seconds" "Age of the oldest event that is due but not yet sent; 0 if there is none.";
    EVENTS = "consign_outbox_events" "Events in the outbox table, by status.";
    APPEND_ONLY_ROWS = "consign_append_only_rows" "Rows of a source table that wait, are not adopted, are skipped, or were deleted by other programs.";
    FAILING_EVENTS = "consign_outbox_failing_events" "Pending events whose last publish attempt failed.";
    UNROUTED_EVENTS = "consign_outbox_unrouted_events" "Pending events that match no route.";
    FREE_PARTITIONS = "consign_order_free_partitions" "Partitions that no relay holds; their events are not being published.";
    BLOCKED_AGGREGATES = "consign_order_blocked_aggregates" "Aggregates of an outbox or a consumer that are blocked by a dead letter, counted up to 100.";
    DESTINATION_PAUSED = "consign_destination_paused_seconds" "Time since an operator paused the destination; 0 if it is not paused.";
    CONSUMER_PAUSED = "consign_consumer_paused_seconds" "Time since an operator paused the consumer or one that shares its queue; 0 if it is not paused.";
    INBOX_OPEN = "consign_inbox_open" "Dead letters, conflicts and messages parked for retry in the consumer's database. Dead letters include pushes.";
    EFFECTS_OPEN = "consign_effects_open" "HTTP calls whose outcome is unknown, or that the provider executed twice.";
    QUEUE_MESSAGES = "consign_queue_messages" "Messages waiting in the consumer's queue at the broker.";
    OTHER_QUEUE_MESSAGES = "consign_other_queue_messages" "Messages waiting in a dead-letter queue, or in a queue that no consumer of the config reads.";
    DEAD_QUEUE_MESSAGES = "consign_dead_queue_messages" "Messages in the dead-letter queue to which the broker moves the consumer's messages.";
    QUEUE_CONSUMERS = "consign_queue_consumers" "Consumers connected to the queue, across all processes.";
    QUEUE_PARTITIONS = "consign_queue_partitions" "Partitions in which the consumer's group is late, or has lost records.";
    QUEUE_OFFSET = "consign_queue_offset" "Sum of the offsets that the consumer's group has committed.";
    QUEUE_CAUGHT_UP = "consign_queue_caught_up" "1 if an external consumer is at most a transaction marker behind, and no event awaits verification, else 0.";
    QUEUE_MISSING = "consign_queue_missing" "1 if the broker shows no queue or topic for the consumer, else 0.";
    CONSUMER_EXTERNAL = "consign_consumer_external" "1 if the consumer has external = true, else 0.";
    MATCHED = "consign_matched_events" "Sent events for which continuous verification has found the consumer's record.";
    UNAPPLIED = "consign_unapplied_events" "Sent events that the consumer has passed and has no record of, by kind.";
    LATE_EVENTS = "consign_late_events" "Sent events that wait for the consumer, if the oldest is over five minutes late, else 0.";
    VERIFIED = "consign_verified_timestamp_seconds" "Unix time up to which the events that were sent to the consumer are checked.";
    DISCREPANCIES = "consign_reconcile_discrepancies" "Discrepancies found by the last complete run of a reconciliation check.";
    RECONCILED = "consign_reconcile_finished_timestamp_seconds" "Unix time at which the last complete run of a reconciliation check ended; 0 before the first.";
    RECONCILE_INTERVAL = "consign_reconcile_interval_seconds" "Configured interval between runs of a reconciliation check.";
    CLAIMS = "consign_claims_total" "Successful queries that claim due events for publishing, including those that found none.";
    CLAIM_DURATION = "consign_claim_duration_seconds" "Time taken to claim a batch of due events from the outbox.";
    SETTLES = "consign_settles_total" "Publish results recorded in the outbox, by result.";
    SETTLE_DURATION = "consign_settle_duration_seconds" "Time taken to record a batch of publish results in the outbox.";
    PUBLISHES = "consign_publishes_total" "Publish attempts, by outcome.";
    PUBLISH_DURATION = "consign_publish_duration_seconds" "Duration of publish attempts, including failed ones.";
    IN_FLIGHT = "consign_in_flight" "Publishes that are waiting for the destination's response.";
    ACCEPTING = "consign_destination_accepting" "1 while the destination is connected, not blocked by its broker, and its circuit breaker is closed, else 0.";
    EVENT_DELAY = "consign_event_delay_seconds" "Time from the INSERT of an event to its confirmation by the destination.";
    DELIVERIES = "consign_deliveries_total" "Messages delivered to the consumer, by result.";
    LOST_RANGES = "consign_lost_ranges_total" "Ranges of Kafka records that were deleted before the consumer read them.";
    DELIVERY_DELAY = "consign_delivery_delay_seconds" "Time from the INSERT of an event to the commit of the consumer's transaction.";
    UNIT_DURATION = "consign_unit_duration_seconds" "Time taken to process a batch of messages, from the first statement to the last acknowledgement.";
}

#[cfg(test)]
mod tests {
    use super::ALL;

    #[test]
    fn the_page_explains_every_metric_and_no_other() {
        let page = include_str!("../../../../docs/reference/metrics.md");
        let rows = page.lines().filter_map(|line| line.strip_prefix("| `consign_")?.split('`').next());

        let mut documented: Vec<String> = rows.map(|name| format!("consign_{name}")).collect();
        let mut known: Vec<&str> = ALL.iter().map(|metric| metric.name).collect();

        documented.sort_unstable();
        known.sort_unstable();
        assert_eq!(documented, known);
    }

    #[test]
    fn alerts_and_dashboard_use_only_metrics_that_exist() {
        let files = [
            include_str!("../../../../monitoring/alerts.yml"),
            include_str!("../../../../monitoring/alerts.test.yml"),
            include_str!("../../../../monitoring/grafana.json"),
        ];
        let words = files
            .iter()
            .flat_map(|file| file.split(|letter: char| !letter.is_alphanumeric() && letter != '_'));
        let used: Vec<&str> = words.filter(|word| word.starts_with("consign_")).collect();
        let exists = |name: &str| ALL.iter().any(|metric| name.trim_end_matches("_bucket") == metric.name);

        assert!(used.len() > 50);
        assert_eq!(used.into_iter().filter(|name| !exists(name)).collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    fn every_alert_names_its_own_heading_of_the_page() {
        let page = include_str!("../../../../docs/operations/runbooks.md");
        let headings: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix("### ")).collect();
        let rules = include_str!("../../../../monitoring/alerts.yml").split("- alert: ").skip(1);
        let mut alerts: Vec<&str> = rules
            .map(|rule| {
                let name = rule.lines().next().unwrap_or_default();
                let runbook = format!("runbook: docs/operations/runbooks.md#{}\n", name.to_lowercase());
                assert!(rule.contains(&runbook), "{name} has no {runbook}");
                name
            })
            .collect();
        // An alert has one rule for each of its severities.
        alerts.dedup();

        assert_eq!(headings, alerts);
    }
}
