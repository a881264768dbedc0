//! Migrations that behave alike on every database.

use consign_core::ports::StoreError;
use consign_core::value::ValueType;
use consign_store::PayloadColumn::Json;
use consign_store::mapping::{ComparisonColumn, Identifier};

use crate::site::{Place, Site, in_parallel};

on!(mysql, mariadb, postgres, sqlite:
    a_plan_changes_nothing_and_an_applied_one_leaves_nothing_to_do,
    concurrent_migrations_do_not_collide,
    an_unrelated_table_is_rejected,
    comparison_columns_are_added_once,
);

/// Returns the number of tables: the outbox table, the marker table and consign's internal tables.
fn table_count(place: Place) -> usize {
    if place == Place::File { 11 } else { 13 }
}

/// Returns the number of statements that create those tables in an empty database, and the outbox's trigger.
fn steps(place: Place) -> usize {
    table_count(place) + usize::from(place == Place::Postgres)
}

/// Returns the names of all tables: once per column on a server, and together with the indexes on SQLite.
async fn table_names(site: &Site) -> Vec<String> {
    let columns = "SELECT table_name FROM information_schema.columns WHERE table_schema =";
    site.lines(&match site {
        Site::Server(_) => format!("{columns} DATABASE() ORDER BY 1"),
        Site::Postgres(_) => format!("{columns} 'public' ORDER BY 1"),
        Site::File(_) => "SELECT name FROM sqlite_schema".into(),
    })
    .await
}

async fn a_plan_changes_nothing_and_an_applied_one_leaves_nothing_to_do(place: Place) {
    let site = Site::empty(place).await;
    let schema = site.schema(Json).await;

    let plan = schema.plan().await.unwrap();

    assert_eq!((plan.len(), table_names(&site).await), (steps(place), vec![]));
    assert_eq!(schema.apply().await, Ok(plan));
    let mut tables = table_names(&site).await;
    tables.dedup();
    assert!(place == Place::File || tables.len() == table_count(place), "{tables:?}");
    assert_eq!(schema.plan().await, Ok(vec![]));
    assert_eq!(site.schema(Json).await.apply().await, Ok(vec![]));
}

async fn concurrent_migrations_do_not_collide(place: Place) {
    let site = if place == Place::File { Site::empty(place).await } else { Site::contract(place).await };
    let schemas = futures_util::future::join_all((0..4).map(|_| site.schema(Json))).await;
    let migrations = schemas.into_iter().map(|schema| async move { schema.apply().await.unwrap().len() });

    let mut applied = in_parallel(migrations).await;

    applied.sort_unstable();
    assert_eq!(applied, [0, 0, 0, table_count(place)], "each statement must run once");
}

async fn an_unrelated_table_is_rejected(place: Place) {
    let site = Site::empty(place).await;
    let (column, missing) =
        if place == Place::File { ("event_id TEXT", "available_at") } else { ("id INT", "event_id") };
    site.run(&format!("CREATE TABLE outbox_event ({column} PRIMARY KEY)")).await;
    let before = table_names(&site).await;

    let error = site.schema(Json).await.apply().await.unwrap_err();

    assert!(matches!(&error, StoreError::Schema(text) if text.contains(missing)), "{error}");
    assert_eq!(table_names(&site).await, before);
}

async fn comparison_columns_are_added_once(place: Place) {
    let kinds = [
        ("user_id", ValueType::Integer),
        ("price", ValueType::Decimal),
        ("currency", ValueType::String),
        ("gift", ValueType::Boolean),
        ("basket", ValueType::Json),
    ];
    let columns =
        kinds.map(|(name, kind)| ComparisonColumn { name: Identifier::column(name).unwrap(), kind });
    let site = Site::empty(place).await;
    let schema = site.schema(Json).await.with_comparison(columns.to_vec());
    let planned = schema.plan().await.unwrap();

    let applied = schema.apply().await.unwrap();

    assert_eq!(applied, planned);
    assert_eq!(applied.len(), steps(place) + 5, "every table and five columns: {applied:#?}");
    assert_eq!(schema.plan().await, Ok(vec![]));
    let columns = "consumer_name, business_key, user_id, price, gift";
    site.run(&format!("INSERT INTO consumed_operation ({columns}) VALUES ('c', 'k', 1, '1.10', TRUE)")).await;
    assert_eq!(site.number("SELECT COUNT(*) FROM consumed_operation WHERE price = '1.10'").await, 1);
}
