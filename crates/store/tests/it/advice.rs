//! Applying the fix that `doctor` suggests removes the finding and causes no new one.

use consign_core::finding::{Finding, Severity};
use consign_store::mapping::{Identifier, MarkerMapping, OutboxMapping};
use consign_store::order::OrderSettings;
use consign_store::sqlite::Creation;
use consign_store::{Database, Inbox, Outbox, PayloadColumn, Schema};
use sqlx::sqlite::SqliteConnectOptions;
use sqlx::{AssertSqlSafe, ConnectOptions};

use crate::ordered::BLOCK;
use crate::site::{Place, Site, inbox_on, outbox_on};

on_every_database!(
    suggested_commands_and_statements_fix_their_findings,
    suggested_config_changes_fix_their_findings
);

/// SQLite's dead-letter table of data format 1.
const BEFORE: &str = "CREATE TABLE before AS SELECT consumer_name, content_digest, business_key, message_id, message_type, source, \
                      reason, headers, payload, payload_bytes, count, first_seen_at, last_seen_at, resolved_at, resolution \
                      FROM consign_dead_delivery; DROP TABLE consign_dead_delivery; \
                      ALTER TABLE before RENAME TO consign_dead_delivery";

/// A database that has no findings until a test breaks it.
struct Doctor {
    site: Site,
    database: Database,
}

impl Doctor {
    async fn of(place: Place) -> Self {
        let site = Site::empty(place).await;
        let database = site.database().await;
        let doctor = Self { site, database };
        doctor.migrate().await;
        assert_eq!(doctor.problems().await, []);
        doctor
    }

    async fn migrate(&self) {
        let schema = Schema::new(self.database.clone()).with_order().with_markers(MarkerMapping::default());
        let schema = schema.with_outbox(OutboxMapping::default(), PayloadColumn::LongBlob);
        schema.apply().await.expect("the migration succeeds");
    }

    async fn problems(&self) -> Vec<Finding> {
        let outbox = outbox_on(self.database.clone());
        let inbox = inbox_on(self.database.clone());
        let order = OrderSettings { partitions: 8, ..BLOCK };
        let mut findings = outbox.findings().await.expect("findings");
        findings.extend(outbox.ordered(order).ordered_findings().await.expect("findings"));
        findings.extend(inbox.findings().await.expect("findings"));
        findings.retain(|finding| finding.severity != Severity::Fine);
        findings
    }

    /// Runs the command and the statement in `fix`. If `fix` offers two alternatives, uses the first.
    async fn follow(&self, fix: &str) {
        let fix = fix.split("`, or ").next().unwrap_or_default();
        if fix.contains("run `consign migrate") {
            self.migrate().await;
        }
        if let Some(statement) = statement(fix) {
            self.site.run(statement).await;
        }
    }
}

/// Returns the SQL at the end of a fix.
pub fn statement(fix: &str) -> Option<&str> {
    let verbs = ["ALTER ", "ANALYZE", "CREATE ", "GRANT ", "UPDATE ", "DROP INDEX", "SELECT pg_"];
    verbs.iter().filter_map(|verb| fix.find(verb)).min().map(|start| &fix[start..])
}

/// SQL that breaks the database, the expected finding code, and the SQL to run if the fix is only prose.
type Case = (&'static str, &'static str, String);

fn for_all(place: Place) -> Vec<Case> {
    let mut cases = vec![
        ("DROP TABLE outbox_event", "outbox-table-missing"),
        ("DROP TABLE consumed_operation", "marker-table-missing"),
        ("DROP TABLE consign_trouble", "trouble-table-missing"),
        ("DROP TABLE consign_dead_delivery", "inbox-table-missing"),
        ("ALTER TABLE consumed_operation DROP COLUMN applied_at", "marker-column-optional"),
        ("ALTER TABLE outbox_event DROP COLUMN lease_token", "outbox-column-missing"),
        ("ALTER TABLE outbox_event DROP COLUMN last_error", "outbox-column-optional"),
    ];
    cases.extend(match place {
        Place::Server(_) => vec![
            ("ALTER TABLE consign_dead_delivery DROP COLUMN attempts", "inbox-table-outdated"),
            ("DROP TABLE consign_partition", "outbox-order-table-missing"),
            ("ALTER TABLE outbox_event DROP KEY idx_pending", "outbox-index"),
            ("ALTER TABLE outbox_event DROP KEY idx_aggregate", "outbox-order-index"),
            ("ALTER TABLE outbox_event MODIFY attempts TINYINT NOT NULL DEFAULT 0", "outbox-attempts-type"),
            ("ALTER TABLE outbox_event MODIFY payload LONGTEXT CHARSET utf8mb3", "outbox-payload-charset"),
            ("ALTER TABLE outbox_event MODIFY payload BLOB", "outbox-payload-small"),
            ("ALTER TABLE outbox_event MODIFY payload VARCHAR(2000) DEFAULT ''", "outbox-payload-small"),
            (
                "ALTER TABLE outbox_event MODIFY available_at DATETIME NOT NULL DEFAULT CURRENT_TIMESTAMP",
                "outbox-date-precision",
            ),
            ("ALTER TABLE outbox_event MODIFY sent_at TIMESTAMP NULL", "outbox-date-precision"),
            ("ALTER TABLE outbox_event MODIFY lease_token VARCHAR(16)", "outbox-column-short"),
            ("ALTER TABLE outbox_event ENGINE = MyISAM", "table-engine"),
            ("ALTER TABLE outbox_event DROP KEY idx_pending, ADD KEY (status)", "outbox-claim-plan"),
        ],
        Place::File => vec![
            (BEFORE, "inbox-table-outdated"),
            ("DROP INDEX idx_pending", "outbox-index"),
            ("DROP INDEX idx_pending", "outbox-claim-plan"),
            ("DROP INDEX idx_aggregate", "outbox-order-index"),
            ("CREATE UNIQUE INDEX event ON consumed_operation (event_id)", "marker-key"),
        ],
        Place::Postgres => vec![
            ("ALTER TABLE consign_dead_delivery DROP attempts", "inbox-table-outdated"),
            ("DROP TABLE consign_partition", "outbox-order-table-missing"),
            (
                "ALTER TABLE outbox_event DROP available_at CASCADE, ADD available_at TIMESTAMPTZ DEFAULT now()",
                "outbox-claim-plan",
            ),
            ("DROP INDEX outbox_event_aggregate_id_status_sequence_aggregate_type_idx", "outbox-order-index"),
            ("ALTER TABLE outbox_event DROP CONSTRAINT outbox_event_pkey", "outbox-key"),
            ("ALTER TABLE outbox_event ALTER attempts TYPE REAL", "outbox-attempts-type"),
            ("ALTER TABLE outbox_event ALTER payload TYPE JSONB USING '{}'", "outbox-payload-json"),
            ("ALTER TABLE outbox_event ALTER payload TYPE VARCHAR(2000)", "outbox-payload-small"),
            ("ALTER TABLE outbox_event ALTER sent_at TYPE TIMESTAMPTZ(0)", "outbox-date-precision"),
            ("ALTER TABLE outbox_event ALTER lease_token TYPE VARCHAR(16)", "outbox-column-short"),
            ("ALTER TABLE outbox_event ALTER status TYPE VARCHAR(7)", "outbox-column-short"),
            ("ALTER TABLE outbox_event ADD CHECK (status IN ('NEW', 'SENT'))", "outbox-status-words"),
            ("ALTER TABLE outbox_event SET UNLOGGED", "table-unlogged"),
            (
                "CREATE INDEX failed ON outbox_event (sent_at);
                 UPDATE pg_index SET indisvalid = FALSE WHERE indexrelid = 'failed'::regclass",
                "table-index-invalid",
            ),
            ("ALTER TABLE consumed_operation DROP CONSTRAINT consumed_operation_pkey", "marker-key"),
            (
                "ALTER TABLE consumed_operation ADD UNIQUE (business_key, consumer_name) DEFERRABLE",
                "marker-key",
            ),
            ("CREATE UNIQUE INDEX ON consumed_operation (event_id)", "marker-key"),
            ("ALTER TABLE consumed_operation ADD price REAL", "marker-comparison-float"),
            (
                "CREATE COLLATION loose (provider = icu, locale = 'und-u-ks-level2', deterministic = false);
                 ALTER TABLE consumed_operation ALTER business_key TYPE TEXT COLLATE loose",
                "marker-key-collation",
            ),
            (
                "CREATE EXTENSION citext; ALTER TABLE outbox_event ALTER event_id TYPE CITEXT",
                "outbox-key-collation",
            ),
            ("ALTER TABLE outbox_event ALTER aggregate_id TYPE CITEXT", "outbox-order-collation"),
        ],
    });
    if place == Place::MYSQL {
        cases.push(("ALTER TABLE outbox_event MODIFY payload JSON", "outbox-payload-json"));
    }
    cases.into_iter().map(|(broken, code)| (broken, code, String::new())).collect()
}

fn in_words(place: Place) -> Vec<Case> {
    let headers = (
        "INSERT INTO outbox_event (event_id, event_type, headers) VALUES ('listed', 'T', '[1]')",
        "outbox-headers",
        "UPDATE outbox_event SET headers = '[]'".into(),
    );
    let Place::Server(server) = place else { return vec![headers] };
    let exact = server.exact_collation();
    let key = |column: &str| format!("ALTER TABLE outbox_event MODIFY {column} COLLATE {exact}");
    vec![
        headers,
        (
            "ALTER TABLE outbox_event MODIFY event_id VARCHAR(64) COLLATE utf8mb4_general_ci NOT NULL",
            "outbox-key-collation",
            key("event_id VARCHAR(64)") + " NOT NULL",
        ),
        (
            "ALTER TABLE outbox_event MODIFY aggregate_id VARCHAR(128) COLLATE utf8mb4_bin",
            "outbox-order-collation",
            key("aggregate_id VARCHAR(128)"),
        ),
        (
            "ALTER TABLE outbox_event MODIFY aggregate_id DOUBLE",
            "outbox-order-type",
            "ALTER TABLE outbox_event MODIFY aggregate_id BIGINT".into(),
        ),
        (
            "ALTER TABLE outbox_event MODIFY sequence BIGINT NULL",
            "outbox-order-sequence",
            "ALTER TABLE outbox_event MODIFY sequence BIGINT NOT NULL AUTO_INCREMENT".into(),
        ),
        (
            "ALTER TABLE outbox_event DROP COLUMN sequence",
            "outbox-order-sequence",
            "ALTER TABLE outbox_event ADD COLUMN sequence BIGINT NOT NULL AUTO_INCREMENT UNIQUE".into(),
        ),
    ]
}

async fn suggested_commands_and_statements_fix_their_findings(place: Place) {
    let doctor = Doctor::of(place).await;
    // The query plan depends on the table's contents.
    for number in 0..50 {
        doctor.site.insert(&format!("e-{number}")).await;
    }
    for (broken, code, words) in for_all(place).into_iter().chain(in_words(place)) {
        doctor.site.run(broken).await;
        let found = doctor.problems().await;
        let about: Vec<_> = found.iter().filter(|finding| finding.code == code).collect();
        assert!(!about.is_empty(), "{broken}: {found:#?}");

        if !words.is_empty() {
            doctor.site.run(&words).await;
        }
        for finding in about {
            doctor.follow(&finding.fix).await;
        }

        assert_eq!(doctor.problems().await, [], "{broken}");
    }
}

fn column(name: &str) -> Identifier {
    Identifier::column(name).expect("a name")
}

async fn suggested_config_changes_fix_their_findings(place: Place) {
    let doctor = Doctor::of(place).await;
    let about = async |code: &str| -> String {
        let found = doctor.problems().await;
        found.iter().find(|finding| finding.code == code).unwrap_or_else(|| panic!("{found:#?}")).fix.clone()
    };
    doctor.site.run(
        "ALTER TABLE consumed_operation RENAME COLUMN business_key TO done;
         ALTER TABLE outbox_event DROP COLUMN locked_until; ALTER TABLE outbox_event ADD COLUMN locked_until INT",
    )
    .await;

    assert!(about("marker-column-missing").await.contains("`columns` of [inbox]"));
    assert!(about("outbox-date-type").await.contains("a new name in `columns` of this outbox"));

    let markers = MarkerMapping::default().with_column("business_key", column("done")).expect("a column");
    let events = OutboxMapping::default().with_column("locked_until", column("leased")).expect("a column");
    let database = doctor.database.clone();
    let schema = Schema::new(database.clone()).with_outbox(events.clone(), PayloadColumn::LongBlob);
    let refused =
        schema.clone().with_markers(MarkerMapping::default()).plan().await.expect_err("a name is missing");
    assert!(refused.to_string().contains("lacks business_key: map these columns"), "{refused}");
    let schema = schema.with_markers(markers.clone());
    schema.apply().await.expect("the migration succeeds");
    let mut findings = Inbox::new(database.clone(), markers).findings().await.expect("findings");
    findings.extend(Outbox::new(database, events, "relay-test").findings().await.expect("findings"));
    findings.retain(|finding| finding.severity != Severity::Fine);
    assert_eq!(findings, []);
}

/// SQLite cannot alter a column, so the rows are copied to a new table.
#[test]
fn suggested_table_definitions_fix_their_findings() {
    consign_conformance::waiting::run(async {
        let doctor = Doctor::of(Place::SQLITE).await;
        let markers = "consumed_operation";
        for (table, right, wrong, code) in [
            (markers, r#""business_key" VARCHAR(128)"#, r#""business_key" BIGINT"#, "marker-key-type"),
            (markers, "VARCHAR(128) NOT NULL", "VARCHAR(128) NOT NULL COLLATE NOCASE", "marker-key"),
            (markers, "VARCHAR(255) NULL", "VARCHAR(255) UNIQUE", "marker-key"),
            (markers, "PRIMARY KEY (", r#""price" REAL, PRIMARY KEY ("#, "marker-comparison-float"),
            ("outbox_event", r#""payload" BLOB"#, r#""payload" JSON"#, "outbox-payload-json"),
        ] {
            declare(&doctor, table, right, wrong).await;
            let found = doctor.problems().await;
            let [finding] = &found[..] else { panic!("{wrong}: {found:#?}") };
            assert!(
                finding.code == code && finding.fix.contains("copy the rows into a new table"),
                "{finding:#?}"
            );

            declare(&doctor, table, wrong, right).await;

            assert_eq!(doctor.problems().await, [], "{wrong}");
        }
        declare(&doctor, "outbox_event", r#"UNIQUE ("event_id")"#, "CHECK (1)").await;
        let found = doctor.problems().await;
        let [finding] = &found[..] else { panic!("{found:#?}") };
        assert_eq!(finding.code, "outbox-key");
        doctor.follow(&finding.fix).await;
        assert_eq!(doctor.problems().await, []);
    });
}

/// Replaces `table` with a copy whose definition has `to` in place of `from`.
async fn declare(doctor: &Doctor, table: &str, from: &str, to: &str) {
    let site = &doctor.site;
    let declared = &site.lines(&format!("SELECT sql FROM sqlite_schema WHERE name = '{table}'")).await[0];
    assert!(declared.contains(from), "{declared}");
    let columns =
        format!("SELECT group_concat(name) FROM pragma_table_info('{table}') WHERE name <> 'price'");
    let columns = &site.lines(&columns).await[0];
    site.run(&format!("ALTER TABLE {table} RENAME TO before")).await;
    site.run(&declared.replacen(from, to, 1)).await;
    site.run(&format!("INSERT INTO {table} ({columns}) SELECT {columns} FROM before; DROP TABLE before"))
        .await;
    doctor.migrate().await;
}

/// The encoding of an existing SQLite file cannot be changed.
#[test]
fn a_new_file_fixes_the_encoding_finding() {
    const TABLE: &str = "CREATE TABLE orders (id INTEGER PRIMARY KEY, buyer TEXT)";
    consign_conformance::waiting::run(async {
        let folder = tempfile::tempdir().expect("a folder");
        let create = async |name: &str, encoding: &str| {
            let options =
                SqliteConnectOptions::new().filename(folder.path().join(name)).create_if_missing(true);
            let mut connection = options.connect().await.expect("the file is created");
            let begin = format!("PRAGMA encoding = '{encoding}'; {TABLE}");
            sqlx::raw_sql(AssertSqlSafe(begin)).execute(&mut connection).await.expect("the table is created");
            connection
        };
        let complaints = async |name: &str| -> usize {
            let file = consign_store::sqlite::Database::open(folder.path().join(name), Creation::Never)
                .await
                .expect("the database opens");
            let findings = file.findings(0).await.expect("findings");
            findings.iter().filter(|finding| finding.code == "sqlite-encoding").count()
        };
        let mut old = create("old.db", "UTF-16le").await;
        sqlx::raw_sql("INSERT INTO orders VALUES (1, 'Žofie')").execute(&mut old).await.expect("a row");
        assert_eq!(complaints("old.db").await, 1);

        let mut new = create("new.db", "UTF-8").await;
        let row: (i64, String) =
            sqlx::query_as("SELECT id, buyer FROM orders").fetch_one(&mut old).await.expect("a row");
        let insert = sqlx::query("INSERT INTO orders VALUES (?, ?)").bind(row.0).bind(row.1);
        insert.execute(&mut new).await.expect("the row is copied");

        assert_eq!(complaints("new.db").await, 0);
    });
}
