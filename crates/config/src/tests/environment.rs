//! Overrides, placeholders and password files.

use super::*;

fn database_url(config: &Config) -> String {
    match &config.store.database {
        Database::Server { url, .. } => url.expose(),
        Database::Sqlite { path } => path.display().to_string(),
    }
}

#[test]
fn database_url_is_the_store_only_if_nothing_else_names_one() {
    let default = ("DATABASE_URL", "mysql://db/default");
    for (text, variables, expected) in [
        ("", &[("CONSIGN__RELAY__NAME", "7"), default][..], "mysql://db/default"),
        ("store.tls = 'off'", &[default], "mysql://db/default?ssl-mode=disabled"),
        (LEAST, &[("DATABASE_URL", "invalid")], "/etc/consign/points.db"),
        ("", &[default, ("CONSIGN__STORE__URL", "mysql://db/own")], "mysql://db/own"),
    ] {
        assert_eq!(database_url(&read_with(text, variables).unwrap()), expected);
    }
    let errors = messages(read_with("", &[("DATABASE_URL", "invalid")]));
    assert!(errors[0].starts_with("variable DATABASE_URL: store.url: does not begin"), "{errors:?}");
}

#[test]
fn a_syntax_error_at_the_end_of_the_file_is_not_blamed_on_a_variable() {
    let errors = messages(read_with("[store]\nurl = \"sqlite:x.db", &[("DATABASE_URL", "sqlite:a.db")]));

    assert!(errors[0].contains(".toml:2: not valid TOML"), "{errors:?}");
}

#[test]
fn a_sqlite_path_can_contain_variables() {
    let text = "store.url = 'sqlite:${DIR}/x.db'";

    assert_eq!(database_url(&read_with(text, &[("DIR", "/var/my data")]).unwrap()), "/var/my data/x.db");
    assert!(messages(read_with(text, &[]))[0].contains("set DIR"));
}

#[test]
fn urls_of_jdbc_and_sqlalchemy_are_translated_without_weakening_tls() {
    for (url, expected) in [
        (
            "jdbc:postgresql://db/x?user=a@b&password=p@w&currentSchema=s&ssl=true",
            "postgresql://a%40b:p%40w@db/x?currentSchema=s&ssl=true",
        ),
        ("jdbc:mysql://db/x?password=p&serverTimezone=UTC&useSSL=false", "mysql://:p@db/x?ssl-mode=disabled"),
        ("jdbc:mysql://db/x?verifyServerCertificate=true&useSSL=true", "mysql://db/x?ssl-mode=verify_ca"),
        ("jdbc:mysql://db/x?sslMode=VERIFY_IDENTITY&useSSL=false", "mysql://db/x?ssl-mode=verify_identity"),
        ("jdbc:mariadb://db/x?useSsl=true", "mariadb://db/x?ssl-mode=verify_identity"),
        ("mysql+pymysql://db/x?ssl_ca=ca", "mysql://db/x?ssl-ca=ca&ssl-mode=verify_identity"),
        ("postgresql+asyncpg://db/x?ssl=require", "postgresql://db/x?sslmode=require"),
        ("jdbc:sqlite:a.db", "/etc/consign/a.db"),
        ("sqlite+pysqlite:///a.db", "/etc/consign/a.db"),
        ("sqlite:///a.db", "/a.db"),
        ("sqlite:////a.db", "//a.db"),
        ("jdbc:mysql://db/x?trustCertificateKeyStorePassword=s3cr3t", "cannot apply"),
        ("jdbc:postgresql://db/x?sslfactory=a.B", "cannot apply"),
        ("jdbc:mysql://db/x?useSSL=s3cr3t", "cannot apply"),
        ("jdbc:mysql://db/x?password=a&s3cr3t=b", "write %26"),
        ("jdbc:mysql://db/x;password=s3cr3t", "after a ?"),
        ("jdbc:mysql://db/x?user=a;password=s3cr3t", "after a ?"),
    ] {
        match read_with("", &[("DATABASE_URL", url)]) {
            Ok(config) => assert_eq!((&*database_url(&config), &config.findings[..]), (expected, &[][..])),
            Err(error) => assert!(
                error.to_string().contains(expected) && !error.to_string().contains("s3cr3t"),
                "{error}"
            ),
        }
    }
}

#[test]
fn a_sqlite_path_that_may_be_relative_is_reported_until_fixed() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("a.db"), "").unwrap();
    let variables = environment(&[("DATABASE_URL", "sqlite:///a.db")]);
    let read = |text| Config::read("consign.toml", text, folder.path(), &variables).unwrap();

    let absolute = read("");
    let fixed = read("store.url = 'sqlite:a.db'");

    assert_eq!((&*database_url(&absolute), absolute.findings[0].code), ("/a.db", "sqlite-path-absolute"));
    assert!(fixed.findings.is_empty() && Path::new(&database_url(&fixed)).exists());
}

#[test]
fn every_kind_of_value_can_be_overridden() {
    let config = read_with(
        &changed("time_zone = \"+09:00\"\n", ""),
        &[
            ("CONSIGN__STORE__URL", "sqlite:other.db"),
            ("CONSIGN__STORE__CONNECTIONS", "3"),
            ("CONSIGN__RELAY__NAME", "7"),
            ("CONSIGN__RELAY__BATCH_ROWS", "20"),
            ("CONSIGN__OUTBOX__0__TABLE", "events"),
            ("CONSIGN__OUTBOX__0__COLUMNS", "{ event_id = \"id\" }"),
            ("CONSIGN__DESTINATION__POINTS__URL", "amqp://other"),
            ("CONSIGN__DESTINATION__POINTS__QUEUE__0__BINDINGS", "[\"A\", \"B\"]"),
            ("CONSIGN__ROUTE__0__KEY", "{aggregate_id}"),
            ("CONSIGN__CONSUMER__POINTS_AWARD__WORKERS", "2"),
            ("CONSIGN_CONFIG", "consign.toml"),
            ("PATH", "/bin"),
        ],
    )
    .unwrap();

    assert_eq!(database_url(&config), "/etc/consign/other.db");
    assert_eq!(config.store.connections, 3);
    assert_eq!(config.relay.name, "7");
    assert_eq!(config.relay.settings.batch_rows, 20);
    assert_eq!(config.outboxes[0].table, "events");
    assert_eq!(config.outboxes[0].columns["event_id"], "id");
    let broker = points_broker(&config);
    assert_eq!(broker.url.expose(), "amqp://other");
    let bindings = broker.topology.queues[0].bindings.iter().map(|binding| binding.key.as_str());
    assert_eq!(bindings.collect::<Vec<_>>(), ["A", "B"]);
    assert_eq!(config.consumers[0].workers, 2);
}

#[test]
fn errors_in_overrides_name_the_variable() {
    for (variable, value, expected) in [
        ("CONSIGN__RELAY__BATCH_ROW", "5", "relay.batch_row: unknown key, did you mean \"batch_rows\"?"),
        (
            "CONSIGN__RELAY__BATCH_ROWS",
            "many",
            "relay.batch_rows: wrong type: string \"many\", expected a whole number from 0 up",
        ),
        (
            "CONSIGN__STORE",
            "mysql://app:s3cr3t@db/points",
            "store: wrong type: a string, expected a table such as { key = \"value\" }",
        ),
        ("CONSIGN__RELAY__BATCH_ROWS", "0", "relay.batch_rows: 0 is out of range: use 1 to 10000"),
        (
            "CONSIGN__CONSUMER__POINTS__WORKERS",
            "1",
            "no list entry is named POINTS: use an entry's name or its index, counted from 0",
        ),
        (
            "CONSIGN__ROUTE__5__KEY",
            "x",
            "index 5 is out of range: use 0 to 1, where the last index adds an entry",
        ),
        ("CONSIGN__STORE____URL", "x", "the variable name has an empty segment: write CONSIGN__SECTION__KEY"),
        (
            "CONSIGN__STORE__URL__HOST",
            "x",
            "cannot set HOST, because its parent is not a table: shorten the variable name",
        ),
    ] {
        let error = read_with(WHOLE, &[(variable, value)]).unwrap_err();

        assert_eq!(error.to_string(), format!("variable {variable}: {expected}"));
    }
}

#[test]
fn names_with_hyphens_are_found_and_ambiguous_ones_rejected() {
    let two = format!(
        "{LEAST}[destination.a-b]\ntype = \"embedded\"\npath = \"1\"\n[destination.a_b]\ntype = \"embedded\"\npath = \
         \"2\"\n"
    );

    let error = read_with(&two, &[("CONSIGN__DESTINATION__A_B__PATH", "3")]).unwrap_err();

    assert!(error.to_string().contains("A_B could mean a-b or a_b"), "{error}");
}

#[test]
fn urls_take_parts_from_the_environment_as_they_are() {
    let text = "[store]\nurl = \"mysql://app:${DB_PASSWORD}@db/points\"\n";

    let config = read_with(text, &[("DB_PASSWORD", "p@ss/%w")]).unwrap();
    let unset = read_with(text, &[]).unwrap_err();

    assert_eq!(database_url(&config), "mysql://app:p%40ss%2F%25w@db/points");
    assert_eq!(
        unset.to_string(),
        "consign.toml:2: store.url: uses ${DB_PASSWORD}, which the environment does not have: set DB_PASSWORD"
    );
}

#[test]
fn a_sqlite_url_in_a_variable_works_like_one_that_is_written_out() {
    let variables = [("STORE", "sqlite:a.db"), ("OUTBOX", "sqlite:b.db"), ("ERP", "sqlite:c.db")];
    let text = "[store]\nurl = '${STORE}'\n[[outbox]]\nurl = '${OUTBOX}'\n[database.erp]\nurl = '${ERP}'\n";
    let file = |name| Database::Sqlite { path: Path::new("/etc/consign").join(name) };

    let config = read_with(text, &variables).unwrap();

    assert_eq!(config.store.database, file("a.db"));
    assert_eq!(config.outboxes[0].database, Some(file("b.db")));
    assert_eq!(config.neighbours["erp"].store.as_ref().unwrap().database, file("c.db"));
    for (from, to, expected) in [
        ("[store]", "[store]\ntls = 'off'", "store.tls: does not apply to sqlite"),
        ("erp]", "erp]\ntime_zone = 'UTC'", "database.erp.time_zone: applies only to a database server"),
        ("${STORE}", "mysql://db/a", "outbox[0].url: must use the same database engine"),
    ] {
        let found = messages(read_with(&replaced(text, from, to), &variables));
        assert!(matches!(&found[..], [only] if only.contains(expected)), "{expected}: {found:?}");
    }
}

#[test]
fn password_files_are_read_from_the_config_s_folder_without_mark_and_line_break() {
    let folder = tempfile::tempdir().unwrap();
    std::fs::write(folder.path().join("password"), "\u{feff}s3 cr3t\n").unwrap();
    std::fs::write(folder.path().join("empty"), "\n").unwrap();
    let read = |url: &str, file: &str| {
        let text = format!("[store]\nurl = \"{url}\"\npassword_file = \"{file}\"\n");
        Config::read("consign.toml", &text, folder.path(), &Environment::default())
    };

    let config = read("mysql://app@db/points", "password").unwrap();

    assert_eq!(database_url(&config), "mysql://app:s3%20cr3t@db/points");
    for (url, file, expected) in [
        ("mysql://app:x@db/points", "password", "the URL also contains a password: remove one of the two"),
        ("mysql://app@db/points", "empty", "is empty: write the secret to this file"),
        ("mysql://app@db/points", "nowhere", "cannot be read"),
    ] {
        let error = read(url, file).unwrap_err().to_string();

        assert!(
            error.starts_with("consign.toml:3: store.password_file: ") && error.contains(expected),
            "{error}"
        );
    }
}

#[test]
fn white_space_around_a_password_is_reported_until_it_is_removed() {
    let folder = tempfile::tempdir().unwrap();
    let is_reported = |content: &str| {
        std::fs::write(folder.path().join("password"), content).unwrap();
        let text = "store = { url = 'mysql://app@db/points', password_file = 'password' }";
        let config = Config::read("consign.toml", text, folder.path(), &Environment::default()).unwrap();
        config.findings.iter().any(|finding| finding.code == "password-white-space")
    };

    assert_eq!(["word\n\n", "word  \n", " word", "a word\r\n"].map(is_reported), [true, true, true, false]);
}
