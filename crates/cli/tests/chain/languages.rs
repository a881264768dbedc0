//! The examples of idempotent requests in other languages, from `docs/guides/idempotent-apis.md`.

use std::io::Write;
use std::process::{Command, Stdio};

use consign::idempotency::{Answer, Begun, Call, Fingerprint, Idempotency, IdempotencySettings};
use consign_config::ConnectionUrl;

use crate::harness::Deployment;
use crate::harness::command::run_command;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../examples/idempotency");
const VECTORS: &str = include_str!("../../../../examples/idempotency/vectors.tsv");

fn vectors() -> impl Iterator<Item = Vec<&'static str>> {
    VECTORS.lines().skip(1).map(|line| line.split('\t').collect())
}

fn fingerprint(vector: &[&str]) -> Fingerprint {
    Fingerprint::of(vector[0], vector[1], vector[2], vector[3].as_bytes())
}

#[test]
fn test_vectors_match_and_every_example_uses_the_documented_sql() {
    for vector in vectors() {
        assert_eq!(
            fingerprint(&vector).0.map(|byte| format!("{byte:02x}")).concat(),
            vector[5],
            "{vector:?}"
        );
    }
    let page = include_str!("../../../../docs/guides/idempotent-apis.md");
    let statements: Vec<&str> =
        page.lines().filter_map(|line| line.strip_suffix(';')).filter(|line| line.contains('?')).collect();
    let hashed = Call::new("a".repeat(65), "k", Fingerprint([0; 32])).unwrap().hashed_caller().unwrap();
    let hexadecimal = hashed.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat();
    assert!(page.contains(&hexadecimal));
    assert_eq!((vectors().count(), statements.len()), (10, 4));
    for file in ["order.php", "Order.java", "order.go", "order.py"] {
        let code = std::fs::read_to_string(format!("{FOLDER}/{file}")).unwrap().replace("%s", "?");
        assert!(statements.iter().all(|statement| code.contains(statement)), "{file}");
    }
}

/// Runs one language's example on the requests and returns its responses.
fn ask(toolchain: &str, url: &str, requests: &str) -> String {
    let url = ConnectionUrl::parse(url, |_| None).unwrap();
    let mut command = Command::new(toolchain);
    match toolchain {
        "php" => command.arg("order.php"),
        "java" => command.args([
            "-XX:TieredStopAtLevel=1",
            "-cp",
            "/usr/share/java/mariadb-java-client.jar",
            "Order.java",
        ]),
        // Go compiles its standard library first, which is quicker without optimisation. The flags and the
        // cache are the same as in clients/conformance/projects.py, so that this happens once.
        "go" => command.args(["run", "-gcflags=all=-N -l -dwarf=false", "order.go"]).envs([
            ("GO111MODULE", "off"),
            ("GOPATH", "/usr/share/gocode"),
            ("CGO_ENABLED", "0"),
            ("GOFLAGS", ""),
            ("GOCACHE", concat!(env!("CARGO_TARGET_TMPDIR"), "/go")),
        ]),
        _ => command.args(["-B", "order.py"]).env("PYTHONPATH", "/usr/lib/python3/dist-packages"),
    };
    command.args([url.host, url.port.unwrap_or(3306).to_string(), url.path.unwrap(), url.user.unwrap()]);
    command.env("MYSQL_PWD", url.password.as_ref().map_or("", |secret| secret.expose()));
    let mut child = command.current_dir(FOLDER).stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap();
    child.stdin.take().unwrap().write_all(requests.as_bytes()).unwrap();
    String::from_utf8(child.wait_with_output().unwrap().stdout).unwrap()
}

/// `cargo xtask test` lists the installed toolchains in `CONSIGN_TEST_LANGUAGES`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL, RabbitMQ and the toolchains of the examples (--full)"]
async fn each_language_runs_a_request_once_and_replays_what_the_others_answered() {
    let deployment = Deployment::unmigrated().await;
    let config = deployment.folder.path().join("api.toml");
    let url = deployment.store_url();
    std::fs::write(&config, format!("[store]\nurl = \"{url}\"\n[api]\n")).unwrap();
    let is_missed = || run_command(&["doctor", "--json"], &config).stdout.contains("effect-table-missing");
    assert!(is_missed());
    run_command(&["migrate"], &config).assert_success();
    assert!(!is_missed());
    deployment.run("CREATE TABLE api_order (id SERIAL, caller TEXT)").await;
    let once = Idempotency::new(
        consign::mysql::Database::beside(deployment.mysql_pool()),
        IdempotencySettings::default(),
    );
    let first = vectors().next().unwrap();
    let request = |key: &str, vector: &[&str]| format!("ada\t{key}\t{}\n", vector[..4].join("\t"));
    let mut known = Vec::new();
    for (key, vector) in vectors()
        .enumerate()
        .map(|(number, vector)| (number.to_string(), vector))
        .chain([("old".into(), first.clone())])
    {
        let Ok(Begun::Run(run)) = once.begin(Call::new("ada", &key, fingerprint(&vector)).unwrap()).await
        else {
            panic!("{key} is new")
        };
        run.finish(Answer { status: 200, headers: Vec::new(), body: key.clone().into() }).await.unwrap();
        known.push((
            request(&key, &vector),
            if key == "old" { "410\n".into() } else { format!("200 {key} replayed\n") },
        ));
    }
    known.push((request("2", &first), "422\n".into()));
    // The longest caller that is stored unchanged, and one that is hashed because it exceeds 64 bytes.
    for caller in ["a".repeat(64), "é".repeat(33)] {
        let Ok(Begun::Run(run)) = once.begin(Call::new(&caller, "k", fingerprint(&first)).unwrap()).await
        else {
            panic!("{caller} is new")
        };
        run.finish(Answer { status: 200, headers: Vec::new(), body: "k".into() }).await.unwrap();
        known.push((request("k", &first).replacen("ada", &caller, 1), "200 k replayed\n".into()));
    }
    deployment
        .run("UPDATE consign_idempotency SET created_at = created_at - INTERVAL 2 DAY WHERE token = 'old'")
        .await;
    assert_eq!(
        run_command(&["purge", "--answers"], &config).stdout,
        "--yes would purge 1 answer and 0 markers\n"
    );
    assert_eq!(
        run_command(&["purge", "--answers", "--yes"], &config).stdout,
        "purged 1 answer and 0 markers\n"
    );

    let toolchains = std::env::var("CONSIGN_TEST_LANGUAGES").unwrap_or_else(|_| "php java go python3".into());
    for (order, toolchain) in (1..).zip(toolchains.split_whitespace()) {
        let own = request(toolchain, &first);
        let body = format!("{{\"id\":{order}}}");
        known.push((own.clone(), format!("201 {body} replayed\n")));
        let (requests, answers): (String, String) = known.iter().cloned().unzip();

        assert_eq!(ask(toolchain, &url, &(own + &requests)), format!("201 {body}\n{answers}"), "{toolchain}");

        assert_eq!(deployment.number("SELECT COUNT(*) FROM api_order").await, order);
        let again = once.begin(Call::new("ada", toolchain, fingerprint(&first)).unwrap()).await;
        assert!(matches!(again, Ok(Begun::Replayed(answer)) if answer.body == body), "{toolchain}");
    }
}
