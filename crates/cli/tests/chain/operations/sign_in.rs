//! The dashboard of a config without tokens or a proxy: the local token, and the link that signs in with it.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use consign_testkit::waiting::wait_for;

use crate::harness::child::DEBUG_LOG;
use crate::harness::command::{run_command, run_with_variables, set_up};
use crate::harness::{Broker, Child, Deployment, WAIT_LIMIT, assert_contains};
use crate::web::Client;

fn token_file(deployment: &Deployment) -> PathBuf {
    deployment.config.with_file_name(".consign").join("dashboard.token")
}

fn find_link(output: &str) -> Option<String> {
    let mut lines = output.split_inclusive('\n').filter_map(|line| line.strip_suffix('\n'));
    lines.find(|line| line.contains("/login?code=")).map(str::to_owned)
}

/// Returns the link that `consign dashboard` prints for the process that serves `address`.
fn print_link(deployment: &Deployment, address: &str) -> String {
    let printed = run_command(&["dashboard", "--print-link", "--listen", address], &deployment.config);
    printed.assert_success();
    find_link(&printed.stdout).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_token_a_process_delivers_and_serves_only_health_and_metrics() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let program = Child::monitored("run", &deployment.config, &[]);
    deployment.insert_payment("e-1", 1, 7, 987_654_321).await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consumed_operation", 1).await;
    let visitor = Client::at(&program.dashboard_address().await).on_a_page();

    visitor.until("/metrics", "consign_store_up").await;
    visitor.until("/readyz", "ready").await;
    assert_eq!(visitor.get("/healthz").await.status(), 200);
    for path in
        ["/", "/live", "/history", "/events", "/event/e-1", "/dead", "/doctor", "/login?code=9999999999.AA"]
    {
        let page = visitor.get(path).await;
        assert_eq!(page.status(), 401, "{path}");
        assert!(page.body.contains("consign dashboard") && !page.body.contains("987654321"), "{page:?}");
    }
    assert_eq!(visitor.post("/event?id=e-1", "action=replay").await.status(), 401);
    assert_eq!(visitor.post("/login", "token=").await.status(), 401);
    assert_eq!(deployment.audit_log().await, Vec::new());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_token_of_init_is_private_and_the_link_signs_in_until_the_token_is_gone() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let url = deployment.store_url();
    let init = ["init", "--force", "--yes", "--database", &url, "--broker", "embedded:q.db"];
    let written = run_command(&init, &deployment.config);
    written.assert_success();
    set_up(&deployment.config);
    let file = token_file(&deployment);
    let token = std::fs::read_to_string(&file).unwrap().trim().to_owned();
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    assert_eq!(std::fs::read_to_string(file.with_file_name(".gitignore")).unwrap(), "*\n");

    let program = Child::monitored("run", &deployment.config, DEBUG_LOG);
    let address = program.dashboard_address().await;
    let link = print_link(&deployment, &address);
    let operator = Client::from_link(&link).await;

    assert_contains(&operator.get("/audit").await.body, &["local", "operator"]);
    Client::at(&address).until("/metrics", "consign_store_up").await;
    let config = std::fs::read_to_string(&deployment.config).unwrap();
    assert!([&config, &written.stdout, &link, &program.log()].iter().all(|text| !text.contains(&token)));
    assert!(!program.log().contains("code="));

    std::fs::set_permissions(&file, Permissions::from_mode(0o644)).unwrap();
    assert_eq!(operator.get("/audit").await.status(), 401, "every user can read the token");
    std::fs::remove_file(&file).unwrap();
    assert_eq!(operator.get("/audit").await.status(), 401);

    let renewed = Client::from_link(&print_link(&deployment, &address)).await;
    assert_eq!((renewed.get("/audit").await.status(), operator.get("/audit").await.status()), (200, 401));
}

#[tokio::test(flavor = "multi_thread")]
async fn no_link_is_printed_to_a_log_or_for_the_dashboard_of_another_service() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let other = Deployment::on_sqlite_and_embedded().await;
    let service = Child::monitored("dashboard", &deployment.config, &[]);
    service.until_started().await;
    let address = service.dashboard_address().await;

    let listen = [("CONSIGN__DASHBOARD__LISTEN", address.as_str())];
    let refused = run_with_variables(&["dashboard", "--print-link"], &other.config, &listen);

    refused.assert_stderr(1, &["cannot listen on"]);
    assert_eq!((find_link(&refused.stdout), find_link(&service.log())), (None, None));
    assert!(!token_file(&deployment).exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_sign_in_page_names_the_command_of_a_worker() {
    let deployment = Deployment::on_sqlite_and_embedded().await;

    let program =
        Child::monitored("dashboard", &deployment.config, &[("CONSIGN_COMMAND", "python worker.py")]);

    let page = Client::at(&program.dashboard_address().await).get("/").await.body;
    assert_contains(&page, &["<code>python worker.py dashboard</code>"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_uses_a_temporary_token_if_it_cannot_write_beside_the_config() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.write_file(".consign", "a file in place of the folder");

    let arguments = ["dashboard", "--print-link", "--listen", "127.0.0.1:0"];
    let mut program = Child::with_arguments(&arguments, &deployment.config, &[]);

    let link = wait_for("the link", async || find_link(&program.log())).await;
    assert_eq!(Client::from_link(&link).await.get("/audit").await.status(), 200);
    program.drain(WAIT_LIMIT).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_out_ends_that_session_in_every_process_and_leaves_the_others() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    // All processes have one address, as behind a load balancer.
    let start = || {
        Child::monitored("dashboard", &deployment.config, &[("CONSIGN__DASHBOARD__URL", "http://ops.test")])
    };
    let at = async |program: &Child, client: &Client| {
        let mut client = client.clone();
        client.address = program.dashboard_address().await;
        client
    };
    let [first, second] = [start(), start()];
    let copy = Client::of(&first).await.on_a_page();
    let colleague = Client::of(&first).await;
    assert_eq!(at(&second, &copy).await.get("/audit").await.status(), 200);

    assert_eq!(copy.post("/logout", "").await.status(), 303);

    assert_eq!(copy.get("/audit").await.status(), 401);
    assert_eq!(copy.post("/event?id=e-1", "action=replay").await.status(), 401);
    at(&second, &copy).await.until("/audit", "Sign in").await;
    let restarted = start();
    assert_eq!(at(&restarted, &copy).await.get("/audit").await.status(), 401);
    for program in [&first, &second, &restarted] {
        assert_eq!(at(program, &colleague).await.get("/audit").await.status(), 200);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn signing_out_ends_the_session_even_if_the_database_cannot_store_that() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.run("DROP TABLE consign_process").await;
    let program = Child::monitored("dashboard", &deployment.config, &[]);
    let copy = Client::of(&program).await.on_a_page();

    assert_eq!(copy.post("/logout", "").await.status(), 303);

    assert_eq!(copy.get("/audit").await.status(), 401);
    wait_for("the warning", async || program.log().contains("cannot store a sign-out").then_some(())).await;
}
