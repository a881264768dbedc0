//! Stored values that contain SQL are safe to use as filters.

use consign_core::event::EventId;
use consign_core::inbox::Processed;
use consign_core::operation::Operation;
use consign_store::PayloadColumn;
use consign_store::record::{ConflictFilter, DeadFilter};
use consign_store::replay::ReplayFilter;

use crate::deliveries::process;
use crate::operation::{of_event, paid};
use crate::site::{Place, Site};

on_every_database!(
    a_filter_containing_sql_matches_only_its_own_events,
    a_key_containing_sql_matches_only_its_own_conflict,
);

const TEXTS: [&str; 8] = [
    "' OR '1'='1",
    "x'; DROP TABLE outbox_event; -- ",
    "\" OR \"\"=\"",
    "%",
    "_",
    "\\",
    "\\' OR 1=1 #",
    "${jndi:x} `id` $(id)",
];

/// Guards against second-order SQL injection.
async fn a_filter_containing_sql_matches_only_its_own_events(place: Place) {
    let site = Site::empty(place).await;
    site.schema(PayloadColumn::Json).await.apply().await.expect("the tables are created");
    for (number, text) in TEXTS.iter().enumerate() {
        for status in ["DEAD", "SENT"] {
            let id = format!("{status}-{number}");
            site.insert(&id).await;
            let text = site.text(text);
            site.update(&format!(
                "status = '{status}', event_type = {text}, last_error = {text} \
                 WHERE event_id = '{id}'"
            ))
            .await;
        }
    }
    let outbox = site.outbox().await;
    for (number, text) in TEXTS.iter().enumerate() {
        let ids = async |filter: DeadFilter| {
            let dead = outbox.dead(&filter).await.expect("the filter works");
            dead.into_iter().map(|event| event.event_id.as_str().to_owned()).collect::<Vec<_>>()
        };
        let event_type = Some((*text).to_owned());

        let by_type = ids(DeadFilter { event_type: event_type.clone(), ..DeadFilter::default() }).await;
        let by_reason =
            ids(DeadFilter { reason_contains: event_type.clone(), ..DeadFilter::default() }).await;
        let filter = ReplayFilter { event_type, ..ReplayFilter::default() };
        let sent = outbox.replay_page(&filter, None, 100).await.expect("the filter works");

        assert_eq!(by_type, [format!("DEAD-{number}")], "{text}");
        let holding = TEXTS.iter().enumerate().filter(|(_, other)| other.contains(text));
        let holding: Vec<_> = holding.map(|(other, _)| format!("DEAD-{other}")).collect();
        assert_eq!(by_reason, holding, "{text}");
        let sent: Vec<&EventId> = sent.chosen.iter().map(|event| &event.event_id).collect();
        assert!(matches!(sent[..], [id] if id.as_str() == format!("SENT-{number}")), "{text}: {sent:?}");
    }
}

async fn a_key_containing_sql_matches_only_its_own_conflict(place: Place) {
    let site = Site::migrated(place).await;
    let worth = |key: &str, amount| Operation { consumer: key.into(), ..of_event("e", paid(key, amount)) };
    for text in TEXTS {
        let results = process(site.inbox().await, vec![worth(text, 1), worth(text, 2)]).await;
        assert_eq!(results, [Ok(Processed::Applied), Ok(Processed::Conflict)], "{text}");
    }
    for text in TEXTS {
        let consumer = Some(text.to_owned());
        let key = Some(text.to_owned());
        for filter in [
            ConflictFilter { consumer, ..ConflictFilter::default() },
            ConflictFilter { key, ..ConflictFilter::default() },
        ] {
            let found = site.inbox().await.conflicts(&filter).await.expect("the filter works");
            assert!(matches!(&found[..], [only] if only.business_key == text), "{text}: {found:?}");
        }
    }
}
