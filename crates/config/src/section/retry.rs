//! `[retry]`, and its overrides in destinations and routes.

use std::collections::BTreeMap;
use std::time::Duration;

use consign_core::retry::{RetryPolicy, UnroutablePolicy};
use consign_core::route::DestinationName;

use crate::broker::RawBroker;
use crate::checker::Checker;
use crate::raw::{RawDestination, RawRetry, RawRetryPart};

const DAY: u64 = 86_400;
/// The upper bound for `max_age_seconds`: one year. Leave the key unset for no limit.
const AGE_MAX: u64 = 366 * DAY;

pub fn read_policy(checker: &mut Checker<'_>, raw: RawRetry) -> RetryPolicy {
    apply_overrides(checker, "retry", &raw.into(), RetryPolicy::default())
}

/// Removes each destination's retry overrides from the raw config and applies them to the relay's policy.
pub fn take_destination_policies(
    checker: &mut Checker<'_>,
    destinations: &mut BTreeMap<String, RawDestination>,
    relay: RetryPolicy,
) -> BTreeMap<DestinationName, RetryPolicy> {
    let mut policies = BTreeMap::new();
    for (name, destination) in destinations {
        let defaults =
            matches!(destination.broker, Some(RawBroker::Http(_))).then(|| provider_defaults(checker, relay));
        // An HTTP destination always has its own policy. A broker has one only with a `retry` section.
        let Some(part) = destination.retry.take().or(defaults.map(|_| RawRetryPart::default())) else {
            continue;
        };
        let policy =
            apply_overrides(checker, &format!("destination.{name}.retry"), &part, defaults.unwrap_or(relay));
        policies.insert(DestinationName::new(name.as_str()), policy);
    }
    policies
}

/// Returns slower defaults for HTTP providers, which may be down for a weekend. Keys set in `[retry]` still
/// apply.
fn provider_defaults(checker: &Checker<'_>, relay: RetryPolicy) -> RetryPolicy {
    // Takes the relay's value if `[retry]` sets the key, and otherwise the default for providers.
    let written_or =
        |key: &str, written, usual| if checker.has(&format!("retry.{key}")) { written } else { usual };
    let cap = written_or("cap_seconds", relay.cap, Duration::from_hours(1));
    RetryPolicy {
        base: written_or("base_seconds", relay.base, Duration::from_secs(5)).min(cap),
        cap,
        min_age_before_dead: written_or(
            "min_age_before_dead_seconds",
            relay.min_age_before_dead,
            Duration::from_hours(72),
        ),
        ..relay
    }
}

/// Returns `defaults` with the overrides of the section at `key` applied.
pub fn apply_overrides(
    checker: &mut Checker<'_>,
    key: &str,
    raw: &RawRetryPart,
    defaults: RetryPolicy,
) -> RetryPolicy {
    let unroutable = [("retry", UnroutablePolicy::Retry), ("dead", UnroutablePolicy::Dead)];
    let at = |name: &str| format!("{key}.{name}");

    let mut policy = defaults;
    if let Some(seconds) = raw.base_seconds {
        policy.base = checker.seconds(&at("base_seconds"), seconds, 1..=DAY);
    }
    if let Some(seconds) = raw.cap_seconds {
        policy.cap = checker.seconds(&at("cap_seconds"), seconds, 1..=DAY);
    }
    if let Some(share) = raw.jitter {
        policy.jitter = share.0;
        if !(0.0..=1.0).contains(&share.0) {
            checker.reject(&at("jitter"), format!("{} is out of range: use 0 to 1", share.0));
            policy.jitter = defaults.jitter;
        }
    }
    if let Some(attempts) = raw.attempts_max {
        policy.attempts_max = checker.within(&at("attempts_max"), attempts, 1..=1_000_000);
    }
    if let Some(seconds) = raw.min_age_before_dead_seconds {
        policy.min_age_before_dead =
            checker.seconds(&at("min_age_before_dead_seconds"), seconds, 0..=30 * DAY);
    }
    if let Some(seconds) = raw.max_age_seconds {
        policy.max_age = Some(checker.seconds(&at("max_age_seconds"), seconds, 1..=AGE_MAX));
    }
    if let Some(word) = &raw.unroutable {
        policy.unroutable = checker.choice(&at("unroutable"), word, &unroutable).unwrap_or_default();
    }

    if policy.base > policy.cap && (raw.base_seconds.is_some() || raw.cap_seconds.is_some()) {
        let base = policy.base.as_secs();
        let cap = policy.cap.as_secs();
        if raw.base_seconds.is_some() {
            checker.reject(
                &at("base_seconds"),
                format!("{base} exceeds cap_seconds ({cap}): lower base_seconds or raise cap_seconds"),
            );
        } else {
            checker.reject(
                &at("cap_seconds"),
                format!("{cap} is less than base_seconds ({base}): raise cap_seconds or lower base_seconds"),
            );
        }
    }

    policy
}
