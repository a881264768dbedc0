//! Idempotent requests, verified against the business table.

use std::time::Duration;

use consign_core::idempotency::{Answer, Call, Fingerprint, Refusal};
use consign_core::ports::StoreError;
use consign_store::idempotency::{Begun, Idempotency, IdempotencySettings, Purged};
use consign_store::{Database, Schema};
use futures_util::FutureExt;
use futures_util::future::join_all;

use crate::site::{Place, Site};

on_every_database!(
    only_one_of_many_requests_with_the_same_token_runs,
    an_unfinished_request_runs_again,
    long_caller_names_stay_distinct_and_short_ones_are_stored_unchanged,
    an_expired_timestamped_token_never_runs_again
);

const ORDER: &str = "INSERT INTO api_order VALUES (1)";
const ORDERS: &str = "SELECT COUNT(*) FROM api_order";

async fn site(place: Place) -> (Site, IdempotencySettings) {
    let site = Site::empty(place).await;
    site.run("CREATE TABLE api_order (amount INT)").await;
    Schema::new(site.database().await).with_requests().apply().await.unwrap();
    let mut settings = IdempotencySettings::default();
    settings.wait = Duration::from_mins(1);
    settings.connections = 6;
    (site, settings)
}

pub fn call(caller: &str, token: &str, body: &str) -> Call {
    Call::new(caller, token, Fingerprint::of("POST", "/", "application/json", body.as_bytes())).unwrap()
}

pub fn answer() -> Answer {
    Answer { status: 201, headers: b"etag: 1\n".into(), body: vec![0, 255].into() }
}

/// Runs the calls concurrently and returns their HTTP statuses in order: 200 for a replay, 500 for a failure.
async fn statuses(
    site: &Site,
    settings: IdempotencySettings,
    calls: Vec<Call>,
    work: &'static str,
) -> Vec<u16> {
    macro_rules! on {
        ($database:expr) => {{
            let once = &Idempotency::new($database, settings);
            let one = async |call: Call| loop {
                break match once.begin(call.clone()).await {
                    Ok(Begun::Run(mut run)) => match sqlx::raw_sql(work).execute(&mut **run.tx()).await {
                        Ok(_) => run.finish(answer()).await.map_or(500, |answer| answer.status),
                        Err(_) => 500,
                    },
                    Ok(Begun::Replayed(replayed)) => 200 * u16::from(replayed == answer()),
                    Ok(Begun::Refused(refusal)) => refusal.status(),
                    // A client retries after a 503.
                    Err(StoreError::Unavailable(_) | StoreError::Contended(_)) => continue,
                    Err(error) => panic!("{error}"),
                };
            };
            join_all(calls.into_iter().map(one)).await
        }};
    }
    let mut statuses = match site.database().await {
        Database::MySql(server) => on!(server),
        Database::Postgres(server) => on!(server),
        Database::Sqlite(file) => on!(file),
        _ => unreachable!("unexpected result"),
    };
    statuses.sort_unstable();
    statuses
}

async fn only_one_of_many_requests_with_the_same_token_runs(place: Place) {
    let (site, settings) = site(place).await;

    let first = statuses(&site, settings, vec![call("ada", "k", r#"{"a":1,"b":2}"#); 32], ORDER).await;

    assert_eq!(first, [&[200; 31][..], &[201]].concat());
    let same = vec![call("ada", "k", r#"{"b":2.0, "a":1}"#), call("ada", "k", r#"{"a":1,"b":3}"#)];
    assert_eq!(statuses(&site, settings, same, ORDER).await, [200, 422]);
    assert_eq!(site.number(ORDERS).await, 1);
    let others = vec![call("Ada", "k", ""), call("ada", "K", ""), call("ada", "k ", "")];
    assert_eq!(statuses(&site, settings, others, ORDER).await, [201; 3]);
}

async fn an_unfinished_request_runs_again(place: Place) {
    let (site, settings) = site(place).await;
    let key = || call("ada", "k", "");
    let failing = "INSERT INTO api_order VALUES (1); SELECT nothing_";
    assert_eq!(statuses(&site, settings, vec![key()], failing).await, [500]);
    let mut hanging = None;
    // SQLite has no deadlocks or sessions, and its writers take turns.
    if place != Place::SQLITE {
        let server = site.database().await;
        // MySQL begins the next transaction by itself, as it does after a deadlock.
        let work = if place == Place::POSTGRES {
            "ROLLBACK; BEGIN; INSERT INTO api_order VALUES (1)"
        } else {
            "ROLLBACK; INSERT INTO api_order VALUES (1)"
        };
        assert_eq!(statuses(&site, settings, vec![key()], work).await, [500]);
        let mut hasty = settings;
        hasty.wait = Duration::ZERO;
        hasty.silent_max = Duration::from_mins(5);
        let running = Idempotency::new(server.clone(), settings).begin(key()).await.unwrap();
        let begun = Idempotency::new(server.clone(), hasty).begin(key()).await;
        assert!(matches!(begun, Ok(Begun::Refused(Refusal::Running))));
        drop(running);
        hasty.wait = settings.wait;
        hasty.silent_max = Duration::from_secs(3);
        macro_rules! hang {
            ($server:expr) => {{
                let Ok(Begun::Run(mut run)) = Idempotency::new($server, hasty).begin(key()).await else {
                    panic!("expected the request to run again")
                };
                sqlx::query(ORDER).execute(&mut **run.tx()).await.unwrap();
                run.finish(answer()).boxed_local()
            }};
        }
        hanging = Some(match server {
            Database::MySql(server) => hang!(server),
            Database::Postgres(server) => hang!(server),
            _ => unreachable!("not a server"),
        });
    }

    assert_eq!(statuses(&site, settings, vec![key(); 4], ORDER).await, [200, 200, 200, 201]);

    if let Some(finish) = hanging {
        assert!(finish.await.is_err());
    }
    assert_eq!(site.number(ORDERS).await, 1);
}

async fn an_expired_timestamped_token_never_runs_again(place: Place) {
    let (site, mut settings) = site(place).await;
    let old = || vec![call("ada", "017f22e2-79b0-7cc3-98c4-dc0c0c07398f", "")];
    let once = Idempotency::new(site.database().await, settings);
    let age = async |days: u64| {
        let created = site.ago(Duration::from_hours(24 * days));
        site.run(&format!("UPDATE consign_idempotency SET created_at = {created}")).await;
        let old = once.old().await.unwrap();
        assert_eq!(once.forget(10).await, Ok(old));
        old
    };
    assert_eq!(statuses(&site, settings, old(), ORDER).await, [201]);
    assert_eq!(once.forget(10).await, Ok(Purged::default()));
    assert_eq!(age(2).await, Purged { answers: 1, markers: 0 });
    assert_eq!(statuses(&site, settings, old(), ORDER).await, [410]);
    assert_eq!(age(32).await, Purged { answers: 0, markers: 1 });

    settings.dated_tokens = true;

    assert_eq!(statuses(&site, settings, old(), ORDER).await, [410]);
    let [dated, undated] = [uuid::Uuid::now_v7(), uuid::Uuid::new_v4()].map(|uuid| uuid.to_string());
    let tokens = [&*dated, &*undated, "ff7f22e2-79b0-7cc3-98c4-dc0c0c07398f"];
    let calls = tokens.map(|token| call("ada", token, ""));
    assert_eq!(statuses(&site, settings, calls.into(), ORDER).await, [201, 400, 400]);
    assert_eq!(site.number(ORDERS).await, 2);
}

async fn long_caller_names_stay_distinct_and_short_ones_are_stored_unchanged(place: Place) {
    let (site, settings) = site(place).await;
    let short = "a".repeat(64);
    let callers = [short.clone(), format!("{short}b"), format!("{short}c"), "é".repeat(255)];
    let calls = || callers.iter().map(|caller| call(caller, "k", "{}")).collect();

    assert_eq!(statuses(&site, settings, calls(), ORDER).await, [201; 4]);
    assert_eq!(statuses(&site, settings, calls(), ORDER).await, [200; 4]);

    let stored = format!("SELECT COUNT(*) FROM consign_idempotency WHERE caller = '{short}'");
    assert_eq!(site.number(&stored).await, 1);
}
