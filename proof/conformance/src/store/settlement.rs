//! Builds settlements by running the relay engine, which is the only code that can create a SENT settlement.

use std::time::Duration;

use consign_core::lease::{Claim, PublishLimits};
use consign_core::outcome::{ChannelId, DeliveryTag, Outcome, Proof};
use consign_core::ports::{Claimed, PublishMode, Readiness};
use consign_core::relay::{Command, Input, Relay, RelaySettings};
use consign_core::retry::RetryPolicy;
use consign_core::route::{DestinationName, RouteTable, Rule, Template};
use consign_core::settle::Settlement;
use consign_core::time::{Monotonic, RandomSource};

/// The minimum retry delay under any policy.
const RETRY_FLOOR: Duration = Duration::from_millis(100);

/// Always draws the maximum jitter, so that retry delays are predictable.
struct MaxJitter;

impl RandomSource for MaxJitter {
    fn bits(&mut self) -> [u8; 16] {
        [0; 16]
    }

    fn fraction(&mut self) -> f64 {
        1.0
    }
}

/// Returns the settlement for a confirmed publish.
pub fn sent(claim: Claim) -> Settlement {
    let tag = DeliveryTag(std::num::NonZeroU64::MIN);
    let channel = ChannelId { incarnation: 1, number: 1 };
    let proof = Proof::PublisherConfirm { channel, tag };
    settled(claim, Outcome::Confirmed(proof), RetryPolicy::default()).0
}

/// Returns the settlement for an unroutable message that is retried after `delay`.
pub fn retry(claim: Claim, delay: Duration) -> Settlement {
    let jitter = delay.saturating_sub(RETRY_FLOOR);
    // With a minimum age, a leader's row would first wait in its place for the route.
    let policy = RetryPolicy {
        base: jitter,
        cap: jitter,
        min_age_before_dead: Duration::ZERO,
        ..RetryPolicy::default()
    };
    settled(claim, Outcome::Unroutable { code: 312, text: "NO_ROUTE".into() }, policy).0
}

/// Returns the settlement for a nack.
pub fn refused(claim: Claim) -> Settlement {
    settled(claim, nack(), RetryPolicy::default()).0
}

/// Returns the settlement for an event that was not published because its destination is unavailable.
pub fn turned_away(claim: Claim) -> Settlement {
    let unavailable = Readiness::Unavailable("simulated failure".into());
    run_engine(claim, unavailable, nack(), RetryPolicy::default()).0
}

fn nack() -> Outcome {
    Outcome::Refused { reason: "simulated failure".into(), retry_after: None }
}

/// Returns true if the relay publishes the claim alone, as a suspected poison message.
pub fn is_suspected(claim: Claim) -> bool {
    settled(claim, nack(), RetryPolicy::default()).1 == Some(PublishMode::Quarantine)
}

fn settled(claim: Claim, outcome: Outcome, retry: RetryPolicy) -> (Settlement, Option<PublishMode>) {
    run_engine(claim, Readiness::Accepting, outcome, retry)
}

/// Runs the claim through an engine. Returns the settlement, and the publish mode if it was published.
fn run_engine(
    claim: Claim,
    readiness: Readiness,
    outcome: Outcome,
    retry: RetryPolicy,
) -> (Settlement, Option<PublishMode>) {
    let now = Monotonic::default();
    let name = DestinationName::new("suite");
    let key = Template::parse("suite").expect("a template without placeholders");
    let rule = Rule { event_type: "*".into(), destination: name.clone(), key, retry: None };
    let routes = RouteTable::new(vec![rule], vec![name.clone()]);
    // Use minimal limits, so that the engine publishes however short the lease is.
    let publish = PublishLimits { deadline: Duration::from_millis(1), margin: Duration::ZERO };
    let settings = RelaySettings { retry, publish, ..RelaySettings::default() };
    let mut relay = Relay::new(settings, routes, MaxJitter, now);
    relay.handle(now, Input::Readiness(name, readiness));
    relay.handle(now, Input::Claimed(Claimed { claims: vec![claim], ..Claimed::default() }));
    let mut outcome = Some(outcome);
    let mut published_as = None;
    while let Some(command) = relay.next_command() {
        match command {
            Command::Publish(id, mode, _) => {
                published_as = Some(mode);
                let outcome = outcome.take().expect("one claim is published once");
                relay.handle(now, Input::Outcome(id, outcome));
            }
            Command::Settle(mut batch) => {
                let settlement = batch.settlements.pop().expect("a batch is never empty");
                return (settlement, published_as);
            }
            Command::Claim(_)
            | Command::Renew(_)
            | Command::Sweep(_)
            | Command::ShareTrouble(_)
            | Command::Report(_)
            | Command::Stopped => {}
        }
    }
    panic!("the relay engine produced no settlement")
}
