//! The application's open transactions, and the relay's own commits.

use consign_testkit::sql::Sql;

use super::case::{Case, events, ids};
use super::lost_reply::LostReply;

behaviours! { on [postgres, mysql, mariadb]:
    a_locked_row_blocks_no_other_key for each_mode,
    a_late_commit_is_published_and_a_rollback_is_not for each_mode,
}
behaviours! { on [postgres, mysql, mariadb]:
    a_lost_commit_reply_causes_no_duplicate for each_mode,
}

async fn a_locked_row_blocks_no_other_key(case: Case) {
    case.insert(&events("a b", 1..=3)).await;
    let lock = format!("SELECT payload FROM {} WHERE event_id = 'a-2' FOR UPDATE", case.table);
    let mut application = case.site.begin(&lock).await;
    let blocked = ids(if case.kind.is_ordered_mode() { "a-2 a-3" } else { "a-2" });

    let relay = case.start_relay().await;

    case.until_pending(&blocked).await;
    case.insert(&ids("b-4")).await;
    case.until_pending(&blocked).await;
    assert_eq!(case.arrivals().contains(&"a-3".into()), !case.kind.is_ordered_mode(), "{}", case.table);

    application.run("COMMIT").await;
    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_at_least_once(&ids("a-1 a-2 a-3 b-1 b-2 b-3 b-4"));
}

async fn a_late_commit_is_published_and_a_rollback_is_not(case: Case) {
    let mut late = case.site.begin(&case.insertion(&ids("late-1"), str::to_owned)).await;
    let mut undone = case.site.begin(&case.insertion(&ids("undone-1"), str::to_owned)).await;
    // With this many rows, a statement that may scan the table does so, and waits for the open transactions.
    let others = events("a b c", 1..=4);
    case.insert(&others).await;
    let relay = case.start_relay().await;
    case.until_pending(&[]).await;
    case.assert_arrived_once(&others);

    undone.run("ROLLBACK").await;
    late.run("COMMIT").await;

    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_once(&[others, ids("late-1")].concat());
}

async fn a_lost_commit_reply_causes_no_duplicate(case: Case) {
    let proxy = LostReply::start(&case.site.url(), Sql::clone(&case.site)).await;
    case.insert(&ids("a-1")).await;
    case.broker.stall_after(0);
    let relay = case.start_relay_on(case.site.connect(Some(proxy.url.clone())).await, "relay").await;
    case.until_in_flight(&case.broker, 1).await;

    proxy.cut_when_empty(case.pending_query());
    case.broker.resume();
    case.until("the reply is lost", async || proxy.has_cut()).await;

    // A claim whose own reply is lost keeps its rows until their lease ends, so these rows come after the cut.
    case.insert(&ids("a-2 b-1")).await;
    case.until_pending(&[]).await;
    relay.drain().await;
    case.assert_arrived_once(&ids("a-1 a-2 b-1"));
}
