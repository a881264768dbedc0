//! Append-only tables that ignore a DELETE, hide their rows or may lose them, all without an error.

use consign_core::finding::{Finding, Severity};
use consign_store::Outbox;
use consign_store::postgres::Database;

use super::{HOUR, insert, left, relay, request, send, site, table};
use crate::postgres::server::options;
use crate::site::{Place, Site, outbox_on};

on!(postgres:
    a_row_that_survives_its_delete_is_reported_and_not_published_again_until_it_is_due,
    a_table_that_hides_rows_is_reported_and_not_adopted_as_empty,
);
on_every_server!(a_table_that_is_not_crash_safe_is_reported_until_it_is_fixed);

/// Returns the outbox as an ordinary role sees it. Row security does not apply to a table's owner.
async fn outbox_of_ordinary_role(site: &Site) -> Outbox {
    let Site::Postgres(database) = site else { panic!("only PostgreSQL has row security") };
    let role = &database.name;
    site.run(&format!("CREATE ROLE {role} LOGIN PASSWORD '{role}'")).await;
    site.run(&format!("GRANT ALL ON ALL TABLES IN SCHEMA public TO {role}")).await;
    let url = format!("{}?user={role}&password={role}", database.url());
    outbox_on(Database::open(&options(url)).unwrap().into())
}

async fn error(outbox: &Outbox, code: &str) -> Option<Finding> {
    let findings = outbox.source_findings(&table("outboxevent")).await.unwrap();
    findings.into_iter().find(|finding| finding.code == code && finding.severity == Severity::Error)
}

async fn a_row_that_survives_its_delete_is_reported_and_not_published_again_until_it_is_due(place: Place) {
    let trigger = |action: &str| {
        format!(
            "CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN {action} RETURN NULL; END $$;
             CREATE TRIGGER keep BEFORE DELETE ON outboxevent FOR EACH ROW WHEN (OLD.id = 'b') EXECUTE FUNCTION keep()"
        )
    };
    let policies = "ALTER TABLE outboxevent ENABLE ROW LEVEL SECURITY;
        CREATE POLICY reads ON outboxevent FOR SELECT USING (true);
        CREATE POLICY deletes ON outboxevent FOR DELETE USING (id <> 'b')";
    let rule = "CREATE RULE keep AS ON DELETE TO outboxevent WHERE OLD.id = 'b' DO INSTEAD NOTHING";
    let soft_delete = trigger("UPDATE outboxevent SET deleted_at = now() WHERE id = OLD.id;");
    for (obstacle, removal) in [
        (policies, "ALTER TABLE outboxevent DISABLE ROW LEVEL SECURITY"),
        (rule, "DROP RULE keep ON outboxevent"),
        (&trigger(""), "DROP TRIGGER keep ON outboxevent"),
        (&soft_delete, "DROP TRIGGER keep ON outboxevent"),
    ] {
        let site = site(place).await;
        site.run("ALTER TABLE outboxevent ADD deleted_at timestamptz").await;
        let outbox = outbox_of_ordinary_role(&site).await;
        let relay = outbox.clone().append_only(table("outboxevent"), "relay".into(), HOUR, 2);
        relay.check().await.unwrap();
        site.run(&format!("{obstacle}; {}", insert("a b c"))).await;

        assert_eq!(send(&relay, 9).await, "abc", "{obstacle}");

        let finding = error(&outbox, "append-only-passed-by").await.expect(obstacle);
        assert!(
            finding.text.contains(r#"1 row, such as "b""#) && finding.text.contains("triggers"),
            "{finding:?}"
        );
        site.run(&format!("UPDATE consign_passed_by SET retry_at = '2037-01-01'; {}", insert("d"))).await;
        assert_eq!(send(&relay, 9).await, "d", "{obstacle}");
        site.run(&format!("{removal}; UPDATE consign_passed_by SET retry_at = '2020-01-01'")).await;
        assert_eq!(send(&relay, 9).await, "b*", "{obstacle}");
        assert_eq!(left(&site).await, "");
        assert_eq!(error(&outbox, "append-only-passed-by").await, None);
    }
}

/// `rubentalstra/FerroEHR#3364`.
async fn a_table_that_hides_rows_is_reported_and_not_adopted_as_empty(place: Place) {
    let site = site(place).await;
    site.run(&insert("a")).await;
    site.run(
        "ALTER TABLE outboxevent ADD tenant text, ENABLE ROW LEVEL SECURITY;
         CREATE POLICY tenant ON outboxevent USING (tenant = current_setting('app.tenant', true))",
    )
    .await;
    let outbox = outbox_of_ordinary_role(&site).await;
    let relay = outbox.clone().append_only(table("outboxevent"), "relay".into(), HOUR, 2);

    relay.check().await.unwrap();
    relay.claim(request(9)).await.unwrap();

    assert_eq!(relay.intake().status(9).await.unwrap().adopted, None);
    // One policy for each of the relay's two commands is enough.
    for command in ["SELECT", "DELETE"] {
        assert!(error(&outbox, "table-row-security").await.is_some(), "{command} is not allowed yet");
        site.run(&format!("CREATE POLICY may_{command} ON outboxevent FOR {command} USING (true)")).await;
    }
    assert_eq!(error(&outbox, "table-row-security").await, None);
    assert!(error(&outbox, "append-only-not-adopted").await.is_some());
}

async fn a_table_that_is_not_crash_safe_is_reported_until_it_is_fixed(place: Place) {
    let site = site(place).await;
    let (change, code) = if place == Place::POSTGRES {
        ("SET UNLOGGED", "table-unlogged")
    } else {
        ("ENGINE = MyISAM", "table-engine")
    };
    site.run(&format!("ALTER TABLE outboxevent {change}")).await;
    let relay = relay(&site).await;

    let finding = error(relay.outbox(), code).await.expect(code);
    site.run(&finding.fix).await;

    assert_eq!(error(relay.outbox(), code).await, None);
}
