//! The trouble of one event type's handler stays its own, and retry settings have a predictable effect.

use std::time::Duration;

use consign_core::lease::Publish;
use consign_core::outcome::{FailureKind, Outcome, UnknownReason};
use consign_core::route::Limits;
use consign_core::time::Monotonic;

use super::system::{System, app, routes, unavailable};
use crate::harness::{answered, confirmed, millis, refused, seconds, timed_out};

const HEALTHY_WAIT_MAX: Duration = Duration::from_secs(2);

fn server_error() -> Outcome {
    answered(FailureKind::InDoubt, 500, None)
}

fn rate_limited(retry_after: Option<Duration>) -> Outcome {
    answered(FailureKind::Refused, 429, retry_after)
}

fn retry_later(delay: Duration) -> Outcome {
    answered(FailureKind::RetryLater, 500, Some(delay))
}

/// Returns a system whose type `Created` has succeeded once, and whose other types get these answers.
fn with_handler(mut handler: impl FnMut(Monotonic, &Publish) -> (Duration, Outcome) + 'static) -> System {
    let mut system = System::new(&[]);
    system.receiver = Box::new(move |now, publish| {
        if publish.event.event_type == "Created" {
            (Duration::ZERO, confirmed())
        } else {
            handler(now, publish)
        }
    });
    system.run_healthy_traffic(1);
    system
}

/// Returns a system whose mails fail, and whose user has set `attempts_max`.
fn with_attempts_max(attempts_max: u32, relays: usize, failure: Outcome) -> System {
    let mut system = System { failure, ..System::new(&["Mail"]) };
    let mut limited = routes();
    limited.limit_push_attempts("app", app());
    system.retry.attempts_max = attempts_max;
    system.retry.jitter = 0.5;
    system.relays.clear();
    (0..relays).for_each(|_| system.start_relay(limited.clone()));
    system.run_healthy_traffic(1);
    system
}

impl System {
    /// Inserts ten healthy events each second.
    pub(super) fn run_healthy_traffic(&mut self, length: u64) {
        for _ in 0..10 * length {
            self.insert("Created", 1);
            self.run(millis(100));
        }
    }

    fn longest_wait(&self, event_type: &str) -> Duration {
        let rows = self.rows.iter().filter(|row| row.event_type == event_type);
        rows.map(|row| row.waited.unwrap_or(self.now.since(row.created))).max().unwrap()
    }

    pub(super) fn count_mails(&self, ids: &[usize]) -> usize {
        ids.iter().filter(|id| self.rows[**id].event_type == "Mail").count()
    }

    fn mail_updates(&self) -> usize {
        self.updates - 2 * (self.delivered.len() - self.count_mails(&self.delivered))
    }

    #[track_caller]
    pub(super) fn assert_healthy_events_were_prompt(&self) {
        let waited = self.longest_wait("Created");
        assert!(waited <= HEALTHY_WAIT_MAX, "a healthy event waited for {waited:?}");
    }
}

#[test]
fn the_backlog_of_a_slow_type_delays_no_other_type() {
    for mails in [120, 3000] {
        let mut system = with_handler(|_, _| (seconds(3), confirmed()));
        system.insert("Mail", mails);

        system.run_healthy_traffic(56);

        system.assert_healthy_events_were_prompt();
        assert!(system.count_mails(&system.delivered) >= 120, "the slow type keeps its seven slots busy");
        assert!(system.mail_updates() <= 7 * mails, "{}", system.mail_updates());
    }
}

#[test]
fn the_rate_limit_of_one_type_delays_no_other_type() {
    for mails in [50, 5000] {
        let mut period_ends = Monotonic::default();
        let mut accepted = 0;
        let mut system = with_handler(move |now, _| {
            if now >= period_ends {
                period_ends = now.plus(seconds(20));
                accepted = 0;
            }
            accepted += 1;
            (
                Duration::ZERO,
                if accepted <= 10 { confirmed() } else { rate_limited(Some(period_ends.since(now))) },
            )
        });
        system.insert("Mail", mails);

        system.run_healthy_traffic(95);

        system.assert_healthy_events_were_prompt();
        assert_eq!(system.count_mails(&system.delivered), 50, "each period's quota is used");
        assert!(system.rows.iter().all(|row| row.attempts == 0));
        assert!(system.mail_updates() <= 6 * 5000, "{}", system.mail_updates());
    }
}

#[test]
fn types_that_keep_hanging_delay_no_other_type() {
    for hanging_types in [&["Mail"][..], &["Mail", "Paid"]] {
        let mut system = with_handler(|_, _| (Duration::ZERO, timed_out()));

        for _ in 0..60 {
            for event_type in hanging_types {
                system.insert(event_type, 3);
            }
            system.run_healthy_traffic(1);
        }

        system.assert_healthy_events_were_prompt();
    }
}

#[test]
fn a_burst_of_hanging_calls_delays_no_other_type() {
    for mails in [20, 2000] {
        let mut system = with_handler(|_, _| (Duration::ZERO, timed_out()));
        system.insert("Mail", mails);

        system.run_healthy_traffic(40);
        system.receiver = Box::new(|_, _| (millis(1), confirmed()));
        system.run(seconds(30));

        system.assert_healthy_events_were_prompt();
        system.recover();
    }
}

#[test]
fn good_events_among_many_bad_ones_are_found_at_once() {
    let mut system = with_handler(|_, publish| {
        let id: usize = publish.event.id.as_str().parse().unwrap();
        (Duration::ZERO, if id.is_multiple_of(40) { confirmed() } else { server_error() })
    });
    system.insert("Mail", 200);

    system.run(seconds(5));

    assert_eq!(system.count_mails(&system.delivered), 5);
}

#[test]
fn a_type_leaves_one_slot_free_once_a_second_type_has_been_seen() {
    for (window, other_events, expected) in [(8, 0, 8), (8, 1, 7), (2, 1, 1), (1, 1, 1)] {
        let mut system = System { failure: timed_out(), ..System::new(&["Mail"]) };
        system.relays.clear();
        system.start_relay(routes().with_limits(app(), Limits { window, deadline: seconds(15) }));
        system.insert("Created", other_events);
        system.insert("Mail", 20);

        system.run(seconds(1));

        assert_eq!(system.hanging.len(), expected, "concurrency {window}");
    }
}

#[test]
fn a_due_retry_gets_a_slot_beside_the_backlog_of_its_type() {
    let mut failures = vec![server_error()];
    let mut system = with_handler(move |_, _| (seconds(1), failures.pop().unwrap_or_else(confirmed)));
    let first = system.rows.len();
    system.insert("Mail", 300);

    system.run(seconds(5));

    assert!(system.delivered.contains(&first));
}

#[test]
fn a_requested_delay_is_obeyed_however_old_the_event_is() {
    let mut system = with_handler(|_, _| (Duration::ZERO, retry_later(seconds(1))));
    system.insert("Mail", 1);

    system.run_healthy_traffic(60);

    let calls = system.count_mails(&system.called);
    assert!((50..=60).contains(&calls), "{calls}");
}

#[test]
fn a_requested_delay_of_a_day_is_not_shortened() {
    let mut system = with_handler(|_, _| (Duration::ZERO, retry_later(seconds(86_400))));
    system.insert("Mail", 1);

    system.run(seconds(3 * 3600));

    assert_eq!(system.count_mails(&system.called), 1);
}

#[test]
fn a_run_that_did_not_happen_is_no_attempt_even_under_a_limit() {
    let second = Some(seconds(1));
    let not_run = answered(FailureKind::NotRun, 500, second);
    for failure in [not_run, rate_limited(second), rate_limited(None), unavailable(second)] {
        let mut system = with_attempts_max(2, 1, failure.clone());
        system.insert("Mail", 1);

        system.run_healthy_traffic(60);

        assert!(system.count_mails(&system.called) > 4, "{failure:?}");
        assert!(system.dead == 0 && system.rows.iter().all(|row| row.attempts == 0), "{failure:?}");
        system.assert_healthy_events_were_prompt();
    }
}

#[test]
fn an_explicit_limit_counts_each_run() {
    for (attempts_max, relays, failure) in
        [(3, 1, server_error()), (3, 1, timed_out()), (5, 2, server_error()), (4, 1, retry_later(seconds(1)))]
    {
        let mut system = with_attempts_max(attempts_max, relays, failure);
        // An event that recovers does not change the count of the next one.
        system.insert("Mail", 1);
        system.run(millis(200));
        system.failing_types = &[];
        system.run_healthy_traffic(20);
        system.failing_types = &["Mail"];
        system.called.clear();

        system.insert("Mail", 1);
        system.run_healthy_traffic(60);

        assert_eq!((system.count_mails(&system.called), system.dead), (attempts_max as usize, 1));
    }
}

#[test]
fn an_explicit_limit_counts_an_abandoned_push() {
    let mut system = with_attempts_max(2, 1, Outcome::Unknown(UnknownReason::Abandoned));

    system.insert("Mail", 1);
    system.run_healthy_traffic(5);

    assert_eq!((system.count_mails(&system.called), system.dead), (2, 1));
}

#[test]
fn the_destination_is_down_if_only_a_failing_type_has_traffic() {
    for (failure, after, is_down) in
        [(refused(), 35, true), (unavailable(None), 65, true), (rate_limited(None), 65, false)]
    {
        let mut system = System::new(&["Mail"]);
        system.run_mixed_traffic(20);
        assert!(!system.relays[0].circuit_is_open(system.now, &app()));

        system.failure = failure;
        system.run(seconds(after));

        assert_eq!(system.relays[0].circuit_is_open(system.now, &app()), is_down, "{:?}", system.failure);
    }
}

#[test]
fn a_row_that_an_operator_makes_due_is_called_at_once() {
    let mut system = System::new(&["Mail"]);
    system.insert("Mail", 30);
    system.run(seconds(3600));
    system.called.clear();
    let (_, id) = system.pending.pop_last().unwrap();
    system.pending.insert((system.now, id));

    system.run(seconds(1));

    assert!(system.called.contains(&id));
}

#[test]
fn no_relay_starts_a_row_early_that_waits_for_a_retry_after() {
    for failure in [unavailable(Some(seconds(60))), retry_later(seconds(60))] {
        let mut system = System { failure, ..System::new(&["Mail"]) };
        system.insert("Mail", 3);
        system.run(seconds(1));
        system.failing_types = &[];
        system.relays.clear();
        system.start_relay(routes());
        system.insert("Mail", 1);

        system.run(seconds(55));

        assert_eq!(system.delivered, [3]);
        system.recover();
    }
}

#[test]
fn a_relay_starts_the_retries_of_another_early_after_a_success() {
    let mut other = System::new(&[]);
    other.run(seconds(1));
    let mut system = System::new(&["Mail"]);
    system.insert("Mail", 30);
    system.run(seconds(3600));
    system.failing_types = &[];
    system.relays = other.relays;

    system.insert("Mail", 1);
    system.run(seconds(2));

    assert_eq!(system.delivered.len(), 31);
}
