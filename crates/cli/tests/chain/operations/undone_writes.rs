//! Triggers that put a row's status back, so that the database counts a write that it does not keep.

use super::site::{Site, drain};
use crate::harness::Child;
use crate::post::{SOON, complaint, until_problem};

super::on_both! { a_row_that_cannot_be_claimed_is_reported_and_never_published a_row_that_cannot_be_marked_sent_is_published_once }
super::on_postgres! { a_row_that_cannot_be_claimed_is_reported_and_never_published a_row_that_cannot_be_marked_sent_is_published_once }

/// Makes every change of the event `stuck` to `status` end as NEW.
async fn undo_status(site: &Site, status: &str) {
    let condition = format!("NEW.event_id = 'stuck' AND NEW.status = '{status}'");
    site.run(&match site.now() {
        "NOW(6)" => format!(
            "CREATE TRIGGER undo_it BEFORE UPDATE ON outbox_event FOR EACH ROW SET NEW.status = IF({condition}, 'NEW', NEW.status)"
        ),
        "now()" => format!(
            "CREATE FUNCTION undo() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN NEW.status = 'NEW'; RETURN NEW; END $$;
             CREATE TRIGGER undo_it BEFORE UPDATE ON outbox_event FOR EACH ROW WHEN ({condition}) EXECUTE FUNCTION undo()"
        ),
        _ => format!(
            "CREATE TRIGGER undo_it AFTER UPDATE ON outbox_event WHEN {condition}
             BEGIN UPDATE outbox_event SET status = 'NEW' WHERE event_id = NEW.event_id; END"
        ),
    })
    .await;
}

/// Sends orders one after the other, so that the relay has the chance to take the stuck row with each.
async fn apply_orders(site: &Site) {
    for order in 1..=5 {
        site.pay(&format!("e-{order}"), order, 7, 1).await;
        site.until("SELECT COUNT(*) FROM consumed_operation WHERE user_id = 7", order.into()).await;
    }
}

async fn a_row_that_cannot_be_claimed_is_reported_and_never_published(site: Site) {
    undo_status(&site, "SENDING").await;
    site.pay("stuck", 99, 8, 1).await;
    let program = site.start();

    apply_orders(&site).await;

    let problem = until_problem(&site.config, "outbox-rows-rejected").await;
    assert!(problem.contains("\"stuck\"") && problem.contains("triggers"), "{problem}");
    assert!(complaint(&site.config, "outbox-rows-rejected").is_some());
    assert_eq!(site.points(8).await, 0);
    drain(program).await;
    assert_eq!(complaint(&site.config, "outbox-rows-rejected"), None);
}

async fn a_row_that_cannot_be_marked_sent_is_published_once(site: Site) {
    undo_status(&site, "SENT").await;
    site.pay("stuck", 99, 8, 1).await;
    let program = Child::monitored("run", &site.config, &[]);
    site.until("SELECT points FROM points_account WHERE user_id = 8", 1).await;

    apply_orders(&site).await;

    program.until_logged(SOON, "triggers and rules").await;
    site.until("SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%triggers and rules%'", 1).await;
    assert_eq!(program.deliveries("duplicate").await, 0);
}
