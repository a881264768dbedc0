//! Existing marker tables: applying a finding's fix removes the finding.

use consign_core::finding::{Finding, Severity};
use consign_core::value::ValueType;
use consign_store::demand::MarkerDemand;
use consign_store::mapping::{ComparisonColumn, Identifier, MarkerMapping};
use consign_store::mysql::Schema;

use crate::mysql::server::{Bench, Server};

on_both_servers!(
    marker_table_findings_disappear_after_their_fix,
    the_statements_for_a_collation_can_be_pasted,
    consumer_findings_disappear_after_their_fix,
    migrate_fixes_every_finding_that_recommends_it,
);

fn coded<'f>(findings: &'f [Finding], code: &str) -> Vec<&'f Finding> {
    findings.iter().filter(|finding| finding.code == code && finding.severity != Severity::Fine).collect()
}

async fn found(bench: &Bench) -> Vec<Finding> {
    bench.inbox().findings().await.expect("findings")
}

async fn marker_table_findings_disappear_after_their_fix(server: Server) {
    let exact = server.exact_collation();
    let keys = |collation: &str| {
        format!(
            "MODIFY consumer_name VARCHAR(64) COLLATE {collation}, MODIFY business_key VARCHAR(128) COLLATE {collation}"
        )
    };
    let loose = keys("utf8mb4_general_ci");
    let padded = keys("utf8mb4_bin");
    let strict = keys(exact);
    for (unusual, code, fix, followed) in [
        (
            "DROP PRIMARY KEY, ADD KEY (consumer_name, business_key)",
            "marker-key",
            "business_key the primary key",
            "ADD PRIMARY KEY (consumer_name, business_key)",
        ),
        (&loose, "marker-key-collation", exact, &strict),
        (&padded, "marker-key-collation", exact, &strict),
        (
            "ADD price DOUBLE",
            "marker-comparison-float",
            "change it to DECIMAL",
            "MODIFY price DECIMAL(20, 4)",
        ),
        ("ENGINE = MyISAM", "table-engine", "ENGINE = InnoDB", "ENGINE = InnoDB"),
    ] {
        let bench = Bench::contract(server).await;
        bench.run(&format!("ALTER TABLE consumed_operation {unusual}")).await;
        let findings = found(&bench).await;
        let named = coded(&findings, code);
        assert!(!named.is_empty() && named.iter().all(|finding| finding.fix.contains(fix)), "{findings:#?}");

        bench.run(&format!("ALTER TABLE consumed_operation {followed}")).await;

        let left = found(&bench).await;
        assert!(coded(&left, code).is_empty(), "{unusual}: {left:#?}");
    }
}

async fn the_statements_for_a_collation_can_be_pasted(server: Server) {
    const LOOSEN: &str =
        "ALTER TABLE consumed_operation CONVERT TO CHARACTER SET utf8mb4 COLLATE utf8mb4_general_ci";
    let bench = Bench::contract(server).await;
    bench.run(LOOSEN).await;
    let findings = found(&bench).await;
    let fixes: Vec<&str> =
        coded(&findings, "marker-key-collation").iter().map(|it| it.fix.as_str()).collect();
    assert_eq!(fixes.len(), 2, "{findings:#?}");

    bench.run(&fixes.join("; ")).await;

    let left = found(&bench).await;
    assert!(coded(&left, "marker-key-collation").is_empty(), "{left:#?}");
}

async fn consumer_findings_disappear_after_their_fix(server: Server) {
    let bench = Bench::contract(server).await;
    let column_types = [
        ("DOUBLE", ValueType::Decimal, "DECIMAL", "DECIMAL(65, 18)"),
        ("DOUBLE", ValueType::Integer, "BIGINT", "BIGINT"),
        ("INT", ValueType::Decimal, "DECIMAL", "DECIMAL(20, 4)"),
        ("INT", ValueType::String, "VARCHAR(255)", "VARCHAR(255)"),
        ("INT", ValueType::Json, "text type", "LONGTEXT"),
        ("DATETIME", ValueType::Timestamp, "DATETIME(6)", "DATETIME(6)"),
        ("TIMESTAMP(6) NULL", ValueType::Timestamp, "DATETIME(6)", "DATETIME(6)"),
    ]
    .map(|(wrong, kind, fix, right)| ("paid", wrong, kind, "comparison-column-type", fix, right));
    let short_keys =
        [("business_key", "VARCHAR(60)", "VARCHAR(128)"), ("consumer_name", "VARCHAR(8)", "VARCHAR(64)")]
            .map(|(column, wrong, right)| {
                (column, wrong, ValueType::Integer, "marker-key-short", right, right)
            });
    for (column, wrong, kind, code, fix, right) in column_types.into_iter().chain(short_keys) {
        let unusual = format!("MODIFY {column} {wrong}");
        let followed = format!("MODIFY {column} {right}");
        bench.run("ALTER TABLE consumed_operation ADD paid INT").await;
        bench.run(&format!("ALTER TABLE consumed_operation {unusual}")).await;
        let demand = demand("paid", kind);
        let found = async || bench.inbox().consumer_findings(&demand).await.expect("findings");
        let findings = found().await;
        let [finding] = &findings[..] else { panic!("{unusual} for {kind}: {findings:#?}") };
        assert!(finding.code == code && finding.fix.contains(fix), "{finding:#?}");

        bench.run(&format!("ALTER TABLE consumed_operation {followed}")).await;

        assert_eq!(found().await, [], "{unusual} for {kind}");
        bench.run("ALTER TABLE consumed_operation DROP COLUMN paid").await;
    }
}

async fn migrate_fixes_every_finding_that_recommends_it(server: Server) {
    let bench = Bench::contract(server).await;
    let demand =
        MarkerDemand { fingerprint: true, comparison_version: 2, ..demand("paid", ValueType::Timestamp) };
    let for_consumer = async || bench.inbox().consumer_findings(&demand).await.expect("findings");
    let said =
        |findings: &[Finding]| findings.iter().filter(|found| found.fix == "run `consign migrate`").count();
    assert_eq!(said(&for_consumer().await), 3);
    assert!(!coded(&found(&bench).await, "inbox-table-missing").is_empty());
    assert!(!coded(&found(&bench).await, "marker-column-optional").is_empty());

    Schema::new(bench.database())
        .with_markers(MarkerMapping::default())
        .with_comparison(demand.columns.clone())
        .apply()
        .await
        .expect("the migration succeeds");

    assert_eq!(for_consumer().await, []);
    assert_eq!(said(&found(&bench).await), 0);
}

fn demand(column: &str, kind: ValueType) -> MarkerDemand {
    MarkerDemand {
        consumer: "points-award".into(),
        key_characters_max: 128,
        columns: vec![ComparisonColumn { name: Identifier::column(column).expect("a name"), kind }],
        fingerprint: false,
        comparison_version: 1,
    }
}
