//! A setting outlives its transaction only on a session that no other client can get.

use consign_store::Database;
use consign_store::postgres;
use consign_testkit::postgres::TestDatabase;

use super::server::options;

/// Records the setting that consign's session has outside a transaction, and returns it.
async fn lasting_setting(scratch: &TestDatabase, url: String) -> String {
    let database = Database::from(postgres::Database::open(&options(url)).unwrap());
    let record = "COMMIT; BEGIN; CREATE TABLE seen AS SELECT current_setting('enable_seqscan') AS value";
    database.run(record).await.unwrap();
    scratch.text("SELECT value FROM seen").await.unwrap()
}

#[tokio::test]
#[ignore = "needs PostgreSQL"]
async fn a_direct_session_is_set_up_once_unless_the_url_names_a_pooler() {
    for (query, setting) in [("", "off"), ("?pgbouncer=true", "on")] {
        let scratch = TestDatabase::new().await;
        assert_eq!(lasting_setting(&scratch, scratch.url() + query).await, setting, "{query}");
    }
}

#[tokio::test]
#[ignore = "needs PgBouncer"]
async fn a_pooler_that_the_url_does_not_name_gets_no_lasting_setting() {
    let scratch = TestDatabase::new().await;
    // The pooler's only server session is then one that this application name has used.
    let first = Database::from(postgres::Database::open(&options(scratch.pooled_url())).unwrap());
    first.run("SELECT 1").await.unwrap();

    assert_eq!(lasting_setting(&scratch, scratch.pooled_url()).await, "on");
}
