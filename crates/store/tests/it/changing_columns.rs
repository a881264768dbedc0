//! Columns that the database changes automatically when a row is updated.

use std::time::Duration;

use consign_conformance::store::request::{claim, ids, settle, sweeping};
use consign_conformance::store::settlement::{retry, sent};
use consign_core::event::EventId;
use consign_core::finding::Severity;
use consign_core::ports::OutboxStore;
use consign_store::record::Audit;

use crate::ordered::BLOCK;
use crate::site::{Place, Site};

on_every_database!(a_definition_that_reorders_events_is_an_error_until_it_is_removed);

const ON_UPDATE: &str = "TIMESTAMP(6) NOT NULL DEFAULT CURRENT_TIMESTAMP(6) ON UPDATE CURRENT_TIMESTAMP(6)";

async fn changing(site: &Site) -> Vec<(&'static str, Severity, String)> {
    let outbox = site.outbox().await;
    let mut findings = outbox.faults().await.unwrap();
    findings.extend(outbox.ordered(BLOCK).ordered_findings().await.unwrap());
    findings.retain(|finding| finding.code.ends_with("-changes"));
    findings.into_iter().map(|finding| (finding.code, finding.severity, finding.fix)).collect()
}

async fn a_definition_that_reorders_events_is_an_error_until_it_is_removed(place: Place) {
    let site = Site::contract(place).await;
    let drop = "DROP TRIGGER touch";
    let cases = match place {
        Place::File => vec![(
            "CREATE TRIGGER touch AFTER UPDATE ON outbox_event BEGIN /* keep the row's time current */
             UPDATE outbox_event SET created_at = datetime('now') WHERE event_id = NEW.event_id; END",
            drop,
        )],
        Place::Server(_) => vec![
            (
                "CREATE TRIGGER touch BEFORE UPDATE ON outbox_event FOR EACH ROW SET NEW.created_at = NOW(6)",
                drop,
            ),
            (
                "CREATE TRIGGER touch BEFORE UPDATE ON outbox_event FOR EACH ROW
                 BEGIN /* keep the row's time current */ SET NEW.created_at = NOW(6); END",
                drop,
            ),
            (
                "ALTER TABLE outbox_event DROP created_at, ADD created_at DATETIME(6) AS (available_at) VIRTUAL",
                "ALTER TABLE outbox_event DROP created_at, ADD created_at DATETIME(6)",
            ),
        ],
        Place::Postgres => vec![
            (
                "CREATE FUNCTION touch() RETURNS TRIGGER LANGUAGE plpgsql AS 'BEGIN NEW.created_at := now(); RETURN NEW; END';
                 CREATE TRIGGER touch BEFORE UPDATE ON outbox_event FOR EACH ROW EXECUTE FUNCTION touch()",
                "DROP TRIGGER touch ON outbox_event",
            ),
            (
                "CREATE FUNCTION commented() RETURNS TRIGGER LANGUAGE plpgsql AS $$ BEGIN -- it's simple
                 /* keep the row's time current */ NEW.created_at := now(); RETURN NEW; END $$;
                 CREATE TRIGGER touch BEFORE UPDATE ON outbox_event FOR EACH ROW EXECUTE FUNCTION commented()",
                "DROP TRIGGER touch ON outbox_event",
            ),
            (
                "ALTER TABLE outbox_event DROP created_at, ADD created_at TIMESTAMP GENERATED ALWAYS AS (available_at) STORED",
                "ALTER TABLE outbox_event ALTER created_at DROP EXPRESSION",
            ),
        ],
    };
    for (definition, removal) in cases {
        site.run(definition).await;

        let found = changing(&site).await;

        let found: Vec<_> = found.into_iter().map(|(code, severity, _)| (code, severity)).collect();
        let wanted =
            [("outbox-column-changes", Severity::Warning), ("outbox-order-changes", Severity::Error)];
        assert_eq!(found, wanted, "{definition}");
        site.run(removal).await;
        assert_eq!(changing(&site).await, [], "{definition}");
    }
}

mod on_update {
    use super::*;
    use crate::mysql::server::Server;

    on_both_servers!(
        a_retried_event_keeps_its_place_in_the_order,
        updates_by_consign_do_not_change_auto_updated_timestamps
    );

    /// `y-scope/spider#145`, `kagkarlsson/db-scheduler#258`.
    async fn a_retried_event_keeps_its_place_in_the_order(server: Server) {
        for through_a_view in [false, true] {
            let site = Site::contract(Place::Server(server)).await;
            site.run(&format!("ALTER TABLE outbox_event MODIFY created_at {ON_UPDATE}")).await;
            if through_a_view {
                site.run("RENAME TABLE outbox_event TO base; CREATE VIEW outbox_event AS SELECT * FROM base")
                    .await;
            }
            site.insert_all(&["1", "2", "3", "4"]).await;
            let outbox = site.outbox().await.ordered(BLOCK);
            let first = claim(&outbox, 1).await.claims.remove(0);
            settle(&outbox, vec![retry(first, Duration::from_hours(1))]).await;

            assert!(claim(&outbox, 4).await.claims.is_empty(), "later events must wait for the first");
            site.update("available_at = NOW(6), created_at = created_at").await;
            // An event that has failed is claimed without its followers.
            let mut retried = claim(&outbox, 4).await;
            assert_eq!(ids(&retried), ["1"]);
            settle(&outbox, vec![sent(retried.claims.remove(0))]).await;
            assert_eq!(ids(&claim(&outbox, 4).await), ["2", "3", "4"]);
        }
    }

    async fn updates_by_consign_do_not_change_auto_updated_timestamps(server: Server) {
        let site = Site::migrated(Place::Server(server)).await;
        let sent_at = "TIMESTAMP(6) NULL ON UPDATE CURRENT_TIMESTAMP(6)";
        site.run(&format!(
            "ALTER TABLE outbox_event MODIFY created_at {ON_UPDATE}, MODIFY sent_at {sent_at}"
        ))
        .await;
        site.insert("e").await;
        let dates = "SELECT created_at, sent_at FROM outbox_event";
        let before = site.rows(dates).await;
        let outbox = site.outbox().await;
        let id = [EventId::stored("e")];
        let audit = Audit { actor: "ada".into(), detail: None };
        let next = async || claim(&outbox, 1).await.claims.remove(0);

        settle(&outbox, vec![next().await.release(Duration::ZERO, "later")]).await;
        settle(&outbox, vec![next().await.dead("bad")]).await;
        outbox.requeue_dead(&id, &audit).await.unwrap();
        drop(next().await);
        site.update("locked_until = NULL, created_at = created_at, sent_at = sent_at").await;
        assert_eq!(outbox.sweep(sweeping(1, Duration::ZERO)).await.unwrap().returned, 1);
        assert_eq!(site.rows(dates).await, before);
        settle(&outbox, vec![sent(next().await)]).await;
        outbox.replay(&id, &audit).await.unwrap();
        outbox.discard(&id, &audit).await.unwrap();
        assert_eq!(site.rows(dates).await[0][0], before[0][0]);

        // An update by another program still changes the timestamp.
        let [(code, _, fix)] = &changing(&site).await[..] else { panic!("expected one warning") };
        assert_eq!(*code, "outbox-column-changes");
        site.run(fix).await;
        assert_eq!(changing(&site).await, []);
    }
}
