//! Every metric with its meaning. `docs/operations/monitoring.md` has the same list with labels.

use super::Metric;

macro_rules! catalog {
    ($($constant:ident = $name:literal $help:literal;)*) => {
        $(#[doc = $help]
        pub const $constant: Metric = Metric { name: $name, help: $help };)*

        /// All of them.
        pub const ALL: &[Metric] = &[$($constant),*];
    };
}

catalog! {
    BUILD_INFO = "consign_build_info" "Always 1; the version is a label.";
    STORE_UP = "consign_store_up" "1 when the database answered the last question, else 0.";
    OLDEST_PENDING = "consign_outbox_oldest_pending_seconds" "Age of the oldest event that should be on its way; 0 without one.";
    EVENTS = "consign_outbox_events" "Events of the outbox table by status.";
    FAILING_EVENTS = "consign_outbox_failing_events" "Waiting events whose last attempt at the destination failed.";
    UNROUTED_EVENTS = "consign_outbox_unrouted_events" "Waiting events that no route matches.";
    FREE_PARTITIONS = "consign_order_free_partitions" "Partitions that no relay holds; their aggregates stand still.";
    BLOCKED_AGGREGATES = "consign_order_blocked_aggregates" "Aggregates that wait behind a DEAD event, 100 at most.";
    INBOX_OPEN = "consign_inbox_open" "Deliveries that wait in the consumer's database, for people or for their next try.";
    EFFECTS_OPEN = "consign_effects_open" "Effects at a provider that may have been done, or were done twice.";
    QUEUE_MESSAGES = "consign_queue_messages" "Messages in the consumer's queue that wait to be delivered.";
    QUEUE_CONSUMERS = "consign_queue_consumers" "Consumers that the broker has for the consumer's queue.";
    DISCREPANCIES = "consign_reconcile_discrepancies" "What the last complete run of a check found.";
    RECONCILED = "consign_reconcile_finished_timestamp_seconds" "When that run ended, in Unix time; 0 before the first one.";
    RECONCILE_INTERVAL = "consign_reconcile_interval_seconds" "How often the check is to run.";
    CLAIMS = "consign_claims_total" "Claims that the database answered, empty ones included.";
    CLAIM_DURATION = "consign_claim_duration_seconds" "How long claims took.";
    SETTLES = "consign_settles_total" "Events settled, by what became of them.";
    SETTLE_DURATION = "consign_settle_duration_seconds" "How long the settlement of a batch of events took.";
    PUBLISHES = "consign_publishes_total" "Publishes by how they ended.";
    PUBLISH_DURATION = "consign_publish_duration_seconds" "How long publishes took, whatever their end.";
    IN_FLIGHT = "consign_in_flight" "Publishes that wait for the broker's answer.";
    ACCEPTING = "consign_destination_accepting" "1 while the destination is connected, not blocked by its broker, and its circuit breaker is closed, else 0.";
    EVENT_DELAY = "consign_event_delay_seconds" "From the INSERT of an event to the broker's proof.";
    DELIVERIES = "consign_deliveries_total" "Deliveries by what they came to.";
    DELIVERY_DELAY = "consign_delivery_delay_seconds" "From the INSERT of an event to the commit of its effect.";
    UNIT_DURATION = "consign_unit_duration_seconds" "How long batches of deliveries took, from the first statement to the last acknowledgement.";
}

#[cfg(test)]
mod tests {
    use super::ALL;

    #[test]
    fn the_page_explains_every_metric_and_no_other() {
        let page = include_str!("../../../../docs/operations/monitoring.md");
        let rows = page.lines().filter_map(|line| line.strip_prefix("| `consign_")?.split('`').next());

        let mut documented: Vec<String> = rows.map(|name| format!("consign_{name}")).collect();
        let mut known: Vec<&str> = ALL.iter().map(|metric| metric.name).collect();

        documented.sort_unstable();
        known.sort_unstable();
        assert_eq!(documented, known);
    }

    #[test]
    fn alerts_and_dashboard_ask_for_metrics_that_exist() {
        let files = [
            include_str!("../../../../monitoring/alerts.yml"),
            include_str!("../../../../monitoring/alerts.test.yml"),
            include_str!("../../../../monitoring/grafana.json"),
        ];
        let words = files
            .iter()
            .flat_map(|file| file.split(|letter: char| !letter.is_alphanumeric() && letter != '_'));
        let asked: Vec<&str> = words.filter(|word| word.starts_with("consign_")).collect();
        let exists = |name: &str| ALL.iter().any(|metric| name.trim_end_matches("_bucket") == metric.name);

        assert!(asked.len() > 50);
        assert_eq!(asked.into_iter().filter(|name| !exists(name)).collect::<Vec<_>>(), [""; 0]);
    }

    #[test]
    fn every_alert_names_its_own_heading_of_the_page() {
        let page = include_str!("../../../../docs/operations/monitoring.md");
        let headings: Vec<&str> = page.lines().filter_map(|line| line.strip_prefix("## ")).collect();
        let rules = include_str!("../../../../monitoring/alerts.yml").split("- alert: ").skip(1);
        let alerts: Vec<&str> = rules
            .map(|rule| {
                let name = rule.lines().next().unwrap_or_default();
                let runbook = format!("runbook: docs/operations/monitoring.md#{}\n", name.to_lowercase());
                assert!(rule.contains(&runbook), "{name} has no {runbook}");
                name
            })
            .collect();

        assert_eq!(headings, alerts);
    }
}
