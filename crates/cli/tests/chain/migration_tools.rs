//! `consign migrate --print --dialect`, and the recipes of `docs/guides/migrations.md`.

use std::collections::BTreeSet;

use consign_testkit::process::isolated;

use crate::harness::command::{run_command, run_without_config, set_up};
use crate::harness::{Broker, Database, Deployment};
use crate::manual::blocks;

const GUIDE: &str = include_str!("../../../../docs/guides/migrations.md");
const EXAMPLES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/migrations");

/// Needs every table that does not depend on the relay's mode.
const EVERYTHING: &str = "api = {}\ntransaction = { destination = 'mq', topics = ['t'], store = 'shop' }\n\
    consumer = [{ name = 'billing', source = 'main', queue = 'q', push_to = 'http://localhost/' }]\n\
    destination.main = { type = 'embedded', path = 'queue.db', queue = [{ name = 'q' }] }\n\
    destination.mq = { type = 'rocketmq', url = 'rocketmq://localhost:8081', topic = [{ name = 't', type = 'transaction' }] }\n";
const ORDERED: &str = "relay.mode = 'ordered'\n";
const APPEND_ONLY: &str = "outbox = [{ append_only = {} }]\n";
const SOURCE_TABLE: &str =
    "outbox = [{ source = { table = 'jobs', pending.at = 'NULL', sent.at = 'NOW' } }]\n";
const SEPARATE_SCHEMA: &str = "store.schema = 'consign, public'\n";

/// Delivers each `OrderPaid` event as a row of `invoice`. It needs only some of consign's tables.
const BILLING: &str = "route = [{ event_type = '*', destination = 'main' }]\n\
    destination.main = { type = 'embedded', path = 'queue.db', queue = [{ name = 'q', bindings = ['OrderPaid'] }] }\n\
    [[consumer]]\nname = 'billing'\nsource = 'main'\nqueue = 'q'\nkey = 'order:{id}:paid'\ncompare = []\n\
    bind.id = { pointer = '/orderId', type = 'integer' }\n\
    statement = [{ sql = 'INSERT INTO invoice VALUES (:id)' }]\n";
const CREATE_INVOICE: &str = "CREATE TABLE invoice (order_id BIGINT NOT NULL)";

fn print_script(flags: &[&str]) -> String {
    let printed = run_without_config(&[&["migrate", "--print", "--dialect"], flags].concat());
    printed.assert_success();
    let controls = ["BEGIN", "COMMIT", "START ", "SET "];
    assert!(
        !printed.stdout.lines().any(|line| controls.iter().any(|word| line.starts_with(word))),
        "{}",
        printed.stdout
    );
    printed.stdout
}

/// Asserts that a connected `migrate` has no statement left for a config that needs every table.
fn assert_complete(deployment: &Deployment, keys: &str) {
    let mode = if keys.contains("relay.mode") { "" } else { "relay.mode = 'competing'\n" };
    let config = deployment.write_file(
        "all.toml",
        &format!("store.url = '{}'\n{mode}{keys}{EVERYTHING}", deployment.store_url()),
    );
    let plan = run_command(&["migrate", "--print"], &config);
    plan.assert_success();
    assert!(plan.stdout.lines().all(|line| line.starts_with("-- ")), "{}", plan.stdout);
}

fn write_billing_config(deployment: &Deployment, keys: &str) {
    deployment.write_config(&format!("store.url = '{}'\n{keys}{BILLING}", deployment.store_url()));
}

async fn insert_order_event(deployment: &Deployment, table: &str, id: &str, order: u32) {
    let row = format!("('{id}', '{order}', 'OrderPaid', '{{\"orderId\": {order}}}')");
    deployment
        .run(&format!("INSERT INTO {table} (event_id, aggregate_id, event_type, payload) VALUES {row}"))
        .await;
}

/// Delivers the waiting events with the config [`BILLING`], and returns the orders that have an invoice.
async fn deliver(deployment: &Deployment) -> Vec<String> {
    run_command(&["topology", "apply"], &deployment.config).assert_success();
    run_command(&["run", "--until-idle", "--timeout", "60s"], &deployment.config).assert_success();
    deployment.lines("SELECT CONCAT(order_id, '') FROM invoice ORDER BY order_id").await
}

#[tokio::test(flavor = "multi_thread")]
async fn the_script_and_its_upgrades_are_complete_on_sqlite() {
    let new = Deployment::on_sqlite(Broker::Embedded);
    new.sql().run(&print_script(&["sqlite", "--ordered"])).await;
    assert_complete(&new, ORDERED);
    assert_complete(&new, SOURCE_TABLE);

    for (version, dump) in
        [("1", include_str!("upgrade/format1/sqlite.sql")), ("2", include_str!("upgrade/format2/sqlite.sql"))]
    {
        let old = Deployment::on_sqlite(Broker::Embedded);
        old.sql().run(dump).await;
        old.sql().run(&print_script(&["sqlite", "--from", version])).await;
        assert_complete(&old, SOURCE_TABLE);
        if version == "2" {
            assert_eq!(
                old.number("SELECT COUNT(*) FROM consign_effect_doubt").await,
                2,
                "the calls are kept"
            );
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and PostgreSQL"]
async fn the_script_and_its_upgrades_are_complete_on_servers() {
    for (database, flags, schema) in [
        (Database::MySql, &["mysql", "--ordered"][..], ""),
        (Database::MariaDb, &["mariadb", "--ordered"], ""),
        (Database::Postgres, &["postgres", "--ordered", "--schema", "own"], "store.schema = 'own'\n"),
    ] {
        let new = Deployment::new(database, Broker::Embedded).await;
        new.sql().run(&print_script(flags)).await;
        for mode in [ORDERED, APPEND_ONLY, SOURCE_TABLE] {
            assert_complete(&new, &format!("{schema}{mode}"));
        }
    }
    for (version, dump) in
        [("1", include_str!("upgrade/format1/mysql.sql")), ("2", include_str!("upgrade/format2/mysql.sql"))]
    {
        let old = Deployment::from_mysql_dump(dump, "SELECT 1").await;
        old.sql().run(&print_script(&["mysql", "--from", version])).await;
        assert_complete(&old, APPEND_ONLY);
    }
}

/// Runs the script twice on the tables of `consign migrate`, while an event waits in `outbox`.
async fn assert_script_completes_migrate(deployment: &Deployment, flags: &[&str], keys: &str, outbox: &str) {
    deployment.run(CREATE_INVOICE).await;
    write_billing_config(deployment, keys);
    set_up(&deployment.config);
    insert_order_event(deployment, outbox, "e-1", 1).await;

    let script = print_script(flags);
    deployment.sql().run(&script).await;
    // The recipe for Alembic splits the file like this.
    for statement in script.split_terminator(";\n") {
        deployment.sql().run(statement).await;
    }

    assert_complete(deployment, keys);
    assert_eq!(deliver(deployment).await, ["1"], "{flags:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_script_adds_what_migrate_omitted_and_can_be_repeated_on_sqlite() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);

    assert_script_completes_migrate(&deployment, &["sqlite", "--ordered"], "", "outbox_event").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, MariaDB and PostgreSQL"]
async fn the_script_adds_what_migrate_omitted_and_can_be_repeated_on_servers() {
    for (database, flags, keys, outbox) in [
        (Database::MySql, &["mysql"][..], "", "outbox_event"),
        (Database::MariaDb, &["mariadb"], "", "outbox_event"),
        (Database::Postgres, &["postgres"], "", "outbox_event"),
        (Database::Postgres, &["postgres", "--schema", "consign"], SEPARATE_SCHEMA, "consign.outbox_event"),
    ] {
        let deployment = Deployment::new(database, Broker::Embedded).await;

        assert_script_completes_migrate(&deployment, flags, keys, outbox).await;
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_script_duplicates_no_index_of_migrate_on_postgres() {
    const INDEXES: &str = "SELECT indexdef FROM pg_indexes WHERE schemaname = 'consign'";
    for (mode, flag) in [("relay.mode = 'exclusive'\n", "--exclusive"), (ORDERED, "--ordered")] {
        let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
        let url = deployment.store_url();
        deployment.write_config(&format!("store.url = '{url}'\n{SEPARATE_SCHEMA}{mode}{EVERYTHING}"));
        run_command(&["migrate"], &deployment.config).assert_success();
        let before = BTreeSet::from_iter(deployment.lines(INDEXES).await);

        deployment.sql().run(&print_script(&["postgres", "--schema", "consign", flag])).await;

        // The tables that `migrate` omitted have only their keys.
        let after = BTreeSet::from_iter(deployment.lines(INDEXES).await);
        let added: Vec<_> = after.difference(&before).filter(|index| !index.contains("UNIQUE")).collect();
        assert!(added.is_empty(), "{flag}: {added:#?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_move_of_the_guide_keeps_the_events_and_the_markers() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment.run(CREATE_INVOICE).await;
    write_billing_config(&deployment, "");
    set_up(&deployment.config);
    insert_order_event(&deployment, "outbox_event", "applied", 1).await;
    assert_eq!(deliver(&deployment).await, ["1"]);
    insert_order_event(&deployment, "outbox_event", "waiting", 2).await;
    let (_, statements) = blocks(GUIDE).into_iter().find(|(_, code)| code.contains("SET SCHEMA")).unwrap();

    deployment.sql().run(statements).await;
    write_billing_config(&deployment, SEPARATE_SCHEMA);
    deployment.sql().run(&print_script(&["postgres", "--schema", "consign"])).await;
    insert_order_event(&deployment, "consign.outbox_event", "duplicate", 1).await;
    insert_order_event(&deployment, "consign.outbox_event", "new", 3).await;

    assert_eq!(deliver(&deployment).await, ["1", "2", "3"]);
    let left = "SELECT tablename::text FROM pg_tables WHERE schemaname = 'public'";
    assert_eq!(deployment.lines(left).await, ["invoice"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn an_exclusive_outbox_keeps_order_after_the_script_or_migrate_or_the_statement_of_the_manual() {
    let manual = include_str!("../../../../docs/reference/tables.md");
    for (database, dialect, start) in [
        (Database::MySql, "mysql", "CREATE INDEX idx_order"),
        (Database::Postgres, "postgres", "CREATE INDEX CONCURRENTLY"),
    ] {
        let deployment = Deployment::new(database, Broker::Embedded).await;
        let config = |mode: &str| {
            let text = format!(
                "store.url = '{}'\nrelay.mode = '{mode}'\n\
                 destination.main = {{ type = 'embedded', path = 'queue.db', queue = [{{ name = 'q' }}] }}\n\
                 route = [{{ event_type = '*', destination = 'main', key = 'q' }}]\n",
                deployment.store_url()
            );
            deployment.write_file(&format!("{mode}.toml"), &text)
        };
        let exclusive = config("exclusive");
        let assert_reported = |text: &str| {
            let report = run_command(&["doctor", "--all"], &exclusive);
            assert!(report.stdout.contains(text), "{dialect}: {}{}", report.stdout, report.stderr);
        };

        deployment.sql().run(&print_script(&[dialect])).await;
        assert_reported("exclusive mode keeps the order");

        deployment.sql().run("DROP TABLE outbox_event").await;
        run_command(&["migrate"], &exclusive).assert_success();
        assert_reported("exclusive mode keeps the order");

        deployment.sql().run("DROP TABLE outbox_event").await;
        run_command(&["migrate"], &config("competing")).assert_success();
        assert_reported("lacks the order index");
        deployment.sql().run(manual.lines().find(|line| line.starts_with(start)).unwrap()).await;
        assert_reported("exclusive mode keeps the order");
    }
}

#[test]
fn a_new_outbox_gets_the_indexes_of_both_modes_with_order_and_flags_can_omit_them() {
    for (flags, has_indexes) in [
        (&[][..], [true, true]),
        (&["--exclusive"], [true, false]),
        (&["--ordered", "--exclusive"], [true, true]),
        (&["--ordered"], [false, true]),
        (&["--no-order-index"], [false, false]),
        (&["--from", "1"], [false, false]),
        (&["--from", "4"], [false, false]),
    ] {
        let script = print_script(&[&["mysql"], flags].concat());
        assert_eq!(
            ["`idx_order`", "`idx_aggregate`"].map(|name| script.contains(name)),
            has_indexes,
            "{flags:?}"
        );
    }
}

#[test]
fn only_a_new_marker_table_gets_the_push_index_and_a_flag_can_omit_it() {
    for (dialect, index) in
        [("postgres", "ON \"consumed_operation\""), ("mysql", "idx_push"), ("sqlite", "idx_push")]
    {
        assert!(print_script(&[dialect]).contains(index), "{dialect}");
        assert!(!print_script(&[dialect, "--no-push-index"]).contains(index), "{dialect}");
        assert!(!print_script(&[dialect, "--from", "3"]).contains(index), "{dialect}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_marker_table_in_a_sqlite_file_gets_its_own_push_index_if_a_handler_writes_to_it() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);

    for (table, keeps_records) in [("consumed_operation", true), ("second", true), ("unused", false)] {
        deployment.write_config(&format!(
            "store.url = '{}'\ninbox.table = '{table}'\n\
             consumer = [{{ name = 'app', push_to = 'http://localhost/', keeps_records = {keeps_records} }}]",
            deployment.store_url()
        ));
        run_command(&["migrate"], &deployment.config).assert_success();
    }

    let indexed = "SELECT tbl_name FROM sqlite_master WHERE type = 'index' AND name LIKE '%push' ORDER BY 1";
    assert_eq!(deployment.lines(indexed).await, ["consumed_operation", "second"]);
}

#[test]
fn the_script_names_its_version_and_rejects_an_unknown_one() {
    assert!(print_script(&["postgres"]).starts_with("-- consign schema version 8 for postgres\n"));
    assert!(print_script(&["postgres", "--from", "3"]).contains("consign_copy"));
    assert!(print_script(&["postgres", "--from", "7"]).contains("CREATE TRIGGER consign_wake"));
    assert_eq!(print_script(&["postgres", "--from", "8"]), "");
    assert_eq!(print_script(&["mysql", "--from", "4"]), "");
    for (flags, text) in [
        (["postgres", "--from", "2"], "use 0 for a new database, or 3"),
        (["mysql", "--from", "9"], "no schema version 9"),
        (["mysql", "--schema", "own"], "applies only to --dialect postgres"),
        (["sqlite", "--ordered", "--exclusive"], "does not apply to SQLite"),
    ] {
        run_without_config(&[&["migrate", "--print", "--dialect"], &flags[..]].concat())
            .assert_rejected(2, &[text]);
    }
}

#[test]
fn the_guide_quotes_the_tested_recipes() {
    let quotes = GUIDE.split("<!-- excerpt: examples/migrations/").skip(1);
    let quotes: Vec<_> = quotes.map(|quote| quote.split_once(" -->").unwrap()).collect();
    assert!(quotes.len() >= 4);
    for (file, rest) in quotes {
        let code = rest.split("```").nth(1).unwrap().split_once('\n').unwrap().1;
        assert!(
            std::fs::read_to_string(format!("{EXAMPLES}/{file}")).unwrap().contains(code),
            "{file} lacks\n{code}"
        );
    }
}

/// Follows a recipe on an empty database, and on one that has the tables of a quick start. The recipe checks that
/// its tool wants no further change, and writes an event for order 1.
async fn assert_recipe_delivers(tool: &str, database: Database) {
    let keys = if database == Database::Postgres { SEPARATE_SCHEMA } else { "" };
    for follows_quick_start in [false, true] {
        let deployment = Deployment::new(database, Broker::Embedded).await;
        let url = deployment.store_url();
        if follows_quick_start {
            let mut init = vec!["init", "--database", &url, "--push-to", "http://127.0.0.1:8000/", "--yes"];
            if database == Database::Postgres {
                init.extend(["--schema", "consign"]);
            }
            run_command(&init, &deployment.config).assert_success();
            run_command(&["migrate"], &deployment.config).assert_success();
        }
        let mut recipe = isolated(format!("{EXAMPLES}/run"));
        recipe.arg(tool).env("CONSIGN", env!("CARGO_BIN_EXE_consign")).env("DATABASE_URL", &url);

        let output = recipe.output().unwrap();

        let case = format!("{tool} on {database:?}, after the quick start: {follows_quick_start}");
        let log = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        assert!(output.status.success(), "{case}: {log}");
        assert_complete(&deployment, keys);
        deployment.run(CREATE_INVOICE).await;
        // The quick start's table has only the index for pushes, and MySQL's script does not add another.
        write_billing_config(
            &deployment,
            &format!("{keys}{}", if follows_quick_start { ORDERED } else { "" }),
        );
        assert_eq!(deliver(&deployment).await, ["1"], "{case}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, MySQL and Python with pip (--full)"]
async fn the_recipes_for_alembic_and_django_work_with_and_without_the_quick_start() {
    assert_recipe_delivers("alembic", Database::Postgres).await;
    assert_recipe_delivers("alembic", Database::MySql).await;
    assert_recipe_delivers("django", Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL, MySQL and Maven (--full)"]
async fn the_recipe_for_flyway_works_with_and_without_the_quick_start() {
    assert_recipe_delivers("flyway", Database::Postgres).await;
    assert_recipe_delivers("flyway", Database::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and Rails (--full)"]
async fn the_recipe_for_rails_works_with_and_without_the_quick_start() {
    assert_recipe_delivers("rails", Database::Postgres).await;
}
