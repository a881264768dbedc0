//! Printed times and commands can be pasted back.

use consign_core::printed::{shell_operand, shell_option};
use consign_testkit::process::isolated;

use crate::harness::command::{run_command, run_json, run_without_config};
use crate::harness::{Child, Deployment, assert_contains};
use crate::web::Client;

super::on_both! { a_printed_time_selects_its_event_in_any_time_zone }
super::on_postgres! { a_printed_time_selects_its_event_in_any_time_zone }

/// In New York, the second and third of these lie on either side of the start of daylight saving time.
const TIMES: [&str; 4] =
    ["2024-01-10T12:00:07Z", "2024-03-10T06:30:07Z", "2024-03-10T07:30:07Z", "2024-07-10T12:00:07Z"];

async fn a_printed_time_selects_its_event_in_any_time_zone(deployment: Deployment) {
    let config = &deployment.config;
    let url = deployment.store_url();
    // MySQL knows the names of zones only if its tables of them were loaded.
    let (setting, expression) = if url.starts_with("postgres") {
        ("time_zone = 'America/New_York'", "'UTC_TIME+00'")
    } else if url.starts_with("mysql") {
        ("time_zone = '-05:00'", "CAST('UTC_TIME' AS DATETIME(6)) - INTERVAL 5 HOUR")
    } else {
        ("", "'UTC_TIME'")
    };
    deployment.replace_in_config("[store]\n", &format!("[store]\n{setting}\n"));
    let program = Child::monitored("dashboard", config, &[]);
    let client = Client::of(&program).await;

    for (number, time) in TIMES.into_iter().enumerate() {
        let id = format!("e-{number}");
        let stored = expression.replace("UTC_TIME", &time.replace('T', " ").replace('Z', ".250000"));
        deployment.insert_payment(&id, 1, 7, 10).await;
        let update = format!(
            "UPDATE outbox_event SET status = 'SENT', created_at = {stored}, available_at = {stored}, \
             sent_at = {stored} WHERE event_id = '{id}'"
        );
        deployment.run(&update).await;

        run_command(&["trace", &id], config).assert_stdout(3, &[time]);
        run_command(&["replay", "--dry-run", "--since", time, "--until", time], config)
            .assert_stdout(0, &["1 event would", &format!("from {time} to {time}")]);
        let page = client.get(&format!("/events?status=SENT&from={time}&to={time}")).await.body;
        assert_contains(&page, &["SENT 1<", &format!(">{time}<")]);
    }

    deployment.run("UPDATE outbox_event SET status = 'DEAD'").await;
    run_command(&["dead", "list"], config).assert_stdout(0, &TIMES);
    run_command(&["dead", "show", "outbox:e-0"], config).assert_stdout(0, &TIMES[..1]);
    assert_contains(&client.get("/dead").await.body, &TIMES);
    let stored = if setting.is_empty() { "2024-01-10 12:00:07.250000" } else { "2024-01-10 07:00:07.250000" };
    assert_eq!(run_json(&["trace", "e-0"], config, 3)["facts"][0]["at"], stored);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_quoted_id_passes_through_a_shell_unchanged() {
    let deployment = Deployment::on_sqlite_and_embedded().await;

    for id in ["a;echo$(date) *", "-7", "--json", "it's 订单", "`echo y` \\ '\n1\u{202e}"] {
        for argument in [shell_operand(id), shell_option("--aggregate", id)] {
            let script = format!("\"$0\" trace --json --config \"$1\" {argument}");
            let mut bash = isolated("bash");
            bash.args(["-c", &script, env!("CARGO_BIN_EXE_consign")]).arg(&deployment.config);

            let output = bash.current_dir(&deployment.folder).output().unwrap();

            let traced: serde_json::Value = serde_json::from_slice(&output.stdout).expect(&script);
            assert_eq!(traced["facts"][0]["event"], id, "{script}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_printed_command_names_the_config_that_the_user_gave() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    let config = deployment.write_file("my shop.toml", &deployment.read_config());
    let file = config.to_str().unwrap();
    let run = |arguments: &[&str]| run_without_config(&[arguments, &["--config", file]].concat());
    run(&["pause", "--destination", "main"]).assert_success();
    let resume = format!("consign resume --config '{file}' --destination main");

    run(&["status"]).assert_stdout(0, &[&format!("\n  $ {resume}\n")]);
    run(&["doctor"]).assert_stdout(0, &[&resume]);
    assert!(
        run(&["conflicts", "show", "7"])
            .mentions(&format!("`consign conflicts list --config '{file}' --all`"))
    );
    assert!(!run(&["status", "--json"]).mentions("--config"));

    let script = resume.replacen("consign", "\"$0\"", 1);
    assert!(
        isolated("bash").args(["-c", &script, env!("CARGO_BIN_EXE_consign")]).status().unwrap().success()
    );
    run(&["status"]).assert_stdout(0, &["OK: no problem found"]);
}
