//! `[setup]` on SQLite.

use consign_config::setup::set_up;
use consign_config::{Config, Environment};

#[tokio::test]
async fn an_sql_file_with_a_nul_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("shop.sql"), "SELECT 1;\n\0SELECT 2;").unwrap();
    let text = "[store]\nurl = 'sqlite:shop.db'\n[setup]\non_start = true\nsql_file = 'shop.sql'";
    let config = Config::read("consign.toml", text, folder.path(), &Environment::default()).unwrap();

    let error = Box::pin(set_up(&config)).await.unwrap_err().to_string();

    assert!(error.contains("shop.sql contains a NUL character on line 2"), "{error}");
}
