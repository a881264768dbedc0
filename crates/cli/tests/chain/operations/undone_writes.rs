//! Triggers that put a row's status back, so that the database counts a write that it does not keep.

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::{doctor_finding, until_problem};
use crate::harness::{Child, Deployment, WAIT_LIMIT};

super::on_both! {
    a_row_that_cannot_be_claimed_is_reported_and_never_published;
    full:
    a_row_that_cannot_be_marked_sent_is_published_once
}
super::on_postgres! { a_row_that_cannot_be_claimed_is_reported_and_never_published a_row_that_cannot_be_marked_sent_is_published_once }

/// Makes every change of the event `stuck` to `status` end as NEW.
async fn undo_status(deployment: &Deployment, status: &str) {
    let condition = format!("NEW.event_id = 'stuck' AND NEW.status = '{status}'");
    deployment.run(&match deployment.now() {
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
async fn apply_orders(deployment: &Deployment) {
    for order in 1..=5 {
        deployment.insert_payment(&format!("e-{order}"), order, 7, 1).await;
        deployment
            .until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation WHERE user_id = 7", order)
            .await;
    }
}

async fn a_row_that_cannot_be_claimed_is_reported_and_never_published(deployment: Deployment) {
    undo_status(&deployment, "SENDING").await;
    deployment.insert_payment("stuck", 99, 8, 1).await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);

    apply_orders(&deployment).await;

    let problem = until_problem(&deployment.config, "outbox-rows-rejected").await;
    assert!(problem.contains("\"stuck\"") && problem.contains("triggers"), "{problem}");
    assert!(doctor_finding(&deployment.config, "outbox-rows-rejected").is_some());
    assert_eq!(deployment.points(8).await, 0);
    drain(program).await;
    assert_eq!(doctor_finding(&deployment.config, "outbox-rows-rejected"), None);
}

async fn a_row_that_cannot_be_marked_sent_is_published_once(deployment: Deployment) {
    undo_status(&deployment, "SENT").await;
    deployment.insert_payment("stuck", 99, 8, 1).await;
    // The row is due again after a minute, or after the retry cap, which is a second in other tests.
    let program = Child::monitored("run", &deployment.config, &[("CONSIGN__RETRY__CAP_SECONDS", "300")]);
    deployment.until(WAIT_LIMIT, "SELECT points FROM points_account WHERE user_id = 8", 1).await;

    apply_orders(&deployment).await;

    program.until_logged(WAIT_LIMIT, "triggers and rules").await;
    deployment
        .until(
            WAIT_LIMIT,
            "SELECT COUNT(*) FROM outbox_event WHERE last_error LIKE '%triggers and rules%'",
            1,
        )
        .await;
    assert_eq!(program.deliveries("duplicate").await, 0);
}
