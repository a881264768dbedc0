//! Formats a snapshot in the Prometheus text format, version 0.0.4, with the encoder of the `prometheus` crate.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use prometheus::TextEncoder;
use prometheus::proto::{self, MetricFamily, MetricType};

use super::{BOUNDS, Labels, Snapshot, Value};

impl Display for Snapshot {
    fn fmt(&self, text: &mut Formatter<'_>) -> fmt::Result {
        let all: Vec<_> = self.0.iter().collect();
        let families = all.chunk_by(|((one, _), _), ((next, _), _)| one == next).map(|chunk| {
            let ((metric, _), first) = chunk[0];
            let mut family = MetricFamily::default();
            family.set_name(metric.name.to_owned());
            family.set_help(metric.help.to_owned());
            family.set_field_type(match first {
                Value::Counter(_) => MetricType::COUNTER,
                Value::Gauge(_) => MetricType::GAUGE,
                Value::Histogram(..) => MetricType::HISTOGRAM,
            });
            family.set_metric(chunk.iter().map(|((_, labels), value)| series(labels, value)).collect());
            family
        });
        let encoded = TextEncoder::new().encode_to_string(&families.collect::<Vec<_>>());
        text.write_str(&encoded.map_err(|_| fmt::Error)?)
    }
}

#[expect(clippy::cast_precision_loss, reason = "Prometheus stores every sample as a float")]
fn series(labels: &Labels, value: &Value) -> proto::Metric {
    let labels = labels.iter().map(|(name, value)| {
        let mut label = proto::LabelPair::default();
        label.set_name((*name).to_owned());
        label.set_value(value.clone());
        label
    });
    let mut series = proto::Metric::from_label(labels.collect());

    match value {
        Value::Counter(total) => {
            let mut counter = proto::Counter::default();
            counter.set_value(*total as f64);
            series.set_counter(counter);
        }
        Value::Gauge(level) => {
            let mut gauge = proto::Gauge::default();
            gauge.set_value(*level);
            series.set_gauge(gauge);
        }
        Value::Histogram(counts, sum) => {
            let buckets = BOUNDS.iter().enumerate().map(|(index, micros)| {
                let mut bucket = proto::Bucket::default();
                bucket.set_upper_bound(Duration::from_micros(*micros).as_secs_f64());
                bucket.set_cumulative_count(counts[..=index].iter().sum());
                bucket
            });
            let mut histogram = proto::Histogram::default();
            histogram.set_bucket(buckets.collect());
            histogram.set_sample_count(counts.iter().sum());
            histogram.set_sample_sum(sum.as_secs_f64());
            series.set_histogram(histogram);
        }
    }
    series
}

#[cfg(test)]
mod tests {
    use super::super::{Metric, Registry};
    use super::*;

    const SEEN: Metric = Metric { name: "seen_total", help: "Things seen." };
    const WAITING: Metric = Metric { name: "waiting", help: "Things that wait." };
    const TOOK: Metric = Metric { name: "took_seconds", help: "How long it took." };

    #[test]
    fn each_metric_is_explained_once_and_its_labels_are_escaped() {
        let registry = Registry::default();
        registry.counter(SEEN, &[("place", "a\\b \"c\"\nd é"), ("kind", "x")]).add(2);
        registry.counter(SEEN, &[("place", "b"), ("kind", "x")]).add(1);
        registry.gauge(WAITING, &[]).set(Some(0.25));

        assert_eq!(
            registry.snapshot().to_string(),
            "# HELP seen_total Things seen.\n# TYPE seen_total counter\n\
             seen_total{place=\"a\\\\b \\\"c\\\"\\nd é\",kind=\"x\"} 2\nseen_total{place=\"b\",kind=\"x\"} 1\n\
             # HELP waiting Things that wait.\n# TYPE waiting gauge\nwaiting 0.25\n"
        );
    }

    #[test]
    fn an_unknown_gauge_is_omitted() {
        let registry = Registry::default();
        let waiting = registry.gauge(WAITING, &[("place", "a")]);
        assert_eq!(registry.snapshot().to_string(), "");

        waiting.set(Some(1.0));
        assert!(registry.snapshot().to_string().ends_with("waiting{place=\"a\"} 1\n"));
        waiting.set(None);

        assert_eq!(registry.snapshot().to_string(), "");
    }

    #[test]
    fn buckets_are_cumulative_and_a_bound_belongs_to_its_bucket() {
        let registry = Registry::default();
        let took = registry.histogram(TOOK, &[("place", "a")]);
        for micros in [1_000, 1_001, 2_500, 300_000_001] {
            took.observe(Duration::from_micros(micros));
        }

        let text = registry.snapshot().to_string();

        let bucket = |bound: &str| {
            let start = format!("took_seconds_bucket{{place=\"a\",le=\"{bound}\"}} ");
            text.lines().find_map(|line| line.strip_prefix(&start)).map(str::to_owned)
        };
        for (bound, count) in [("0.001", "1"), ("0.0025", "3"), ("10", "3"), ("300", "3"), ("+Inf", "4")] {
            assert_eq!(bucket(bound).as_deref(), Some(count), "{bound} in {text}");
        }
        assert!(
            text.ends_with("took_seconds_sum{place=\"a\"} 300.004502\ntook_seconds_count{place=\"a\"} 4\n"),
            "{text}"
        );
    }

    #[test]
    fn a_series_exists_once() {
        let registry = Registry::default();

        registry.counter(SEEN, &[("place", "a")]).add(1);
        registry.counter(SEEN, &[("place", "a")]).add(1);

        assert!(registry.snapshot().to_string().ends_with("seen_total{place=\"a\"} 2\n"));
    }
}
