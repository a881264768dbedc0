//! The dashboard's filters and its search box.

use crate::harness::{Child, Deployment};
use crate::metrics::LISTEN;
use crate::web::{Client, quoted};

super::on_both! { filters_and_searches_find_exactly_the_matching_rows }
super::on_postgres! { filters_and_searches_find_exactly_the_matching_rows }

async fn filters_and_searches_find_exactly_the_matching_rows(deployment: Deployment) {
    deployment.append_config(LISTEN);
    deployment.insert_history(12).await;
    deployment.run(
        "UPDATE outbox_event SET status = 'DEAD', last_error = '100% full' WHERE event_id IN ('e-2', 'e-3');
         UPDATE outbox_event SET event_type = 'Refunded', destination = 'bank', last_error = 'too large',
             available_at = {now} WHERE event_id IN ('e-3', 'e-4');
         INSERT INTO consign_dead_delivery (consumer_name, content_digest, business_key, message_type, source, reason,
             payload, payload_bytes, count, first_seen_at, last_seen_at)
         VALUES ('points-award', 'd', 'k', 'Refunded', 'q', 'see `consign doctor`', '', 0, 1, {now}, {now})",
    )
    .await;
    let program = Child::start("dashboard", &deployment.config, &[]);
    let client = Client::of(&program).await;

    for (path, ids, text) in [
        ("/events?type=Refunded", "e-4", "DEAD 1<"),
        ("/events?type=refunded", "", "match the filter"),
        ("/events?status=DEAD&destination=main", "e-2", "SENT 9<"),
        ("/events?status=DEAD&error=%25", "e-2", "SENT 0<"),
        ("/events?status=DEAD&error=_", "", "DEAD 0<"),
        ("/events?status=DEAD&to=30d", "e-2", "DEAD 1<"),
        ("/events?from=1h&to=9999-01-01", "e-4", "SENT 1<"),
        ("/events?key=11", "e-11", "SENT 1<"),
        ("/events?status=SENT&due=x&id=y&order=oldest&type=Refund", "", "No further events"),
        ("/events?from=2026-02-30", "", "is not a time"),
        ("/events?error=%00", "", "no NUL character"),
        (&format!("/search?q={}", "x".repeat(1025)), "", "at most 1024 characters"),
        ("/dead?type=Refunded", "e-3 1", "see <code>consign doctor"),
        ("/dead?destination=points-award&key=k&from=1h", "1", "cause: 1<"),
        ("/dead?destination=bank", "e-3", "required for: Discard"),
        ("/dead?error=%25&to=30d", "e-2", "cause: 1<"),
        ("/dead?error=%F0%9F%98%80", "", "No dead letters match"),
        ("/search?q=Refunded", "", "status=DEAD&amp;type=Refunded"),
        ("/search?q=e-", "e-1 e-2 e-3 e-4 e-5 e-6 e-7 e-8 e-9 e-10 e-11 e-12", "start with"),
        ("/search?q=12", "e-12", "of this aggregate"),
        ("/search?q=e_", "", "Nothing was found"),
        ("/event?id=e-13", "", "No event with this id"),
    ] {
        let page = client.get(path).await.body;

        let links = quoted(&page, " href=");
        let listed = links.iter().filter(|link| !link.contains("theme=") && !link.contains("language="));
        let listed =
            listed.filter_map(|link| link.strip_prefix("/event?id=").or(link.strip_prefix("/delivery/")));
        let mut listed: Vec<_> = listed.collect();
        let mut ids: Vec<_> = ids.split_whitespace().collect();
        listed.sort_unstable();
        ids.sort_unstable();
        assert_eq!(listed, ids, "{path}");
        assert!(page.contains(text) && !page.contains("missing"), "{path}: {page}");
    }
}
