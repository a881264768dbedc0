//! Tests the dashboard in Chromium, and takes screenshots.

mod calls;
mod driver;
mod lists;
mod outcomes;

use serde_json::json;

use crate::harness::child::{DEBUG_LOG, drain};
use crate::harness::command::run_command;
use crate::harness::{Child, Deployment, WAIT_LIMIT};
use crate::metrics::LISTEN;
use crate::web::Client;
use driver::Browser;

const TOKEN: &str = "the-token-of-mei";

/// All steps share one browser, because starting it takes longer than the steps.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs Chromium (--full)"]
async fn dashboard_works_by_keyboard_on_a_phone_and_without_javascript_and_escapes_html() {
    let deployment = Deployment::on_sqlite_and_embedded().await;
    deployment.append_config(&format!("{}[reconcile]\nwork_folder = 'work'", dashboard_section(&deployment)));
    deployment.insert_history(60).await;
    // 42 events a second, from 10 to 20 minutes ago.
    deployment.run(
        "INSERT INTO consign_history SELECT 10000000, began % 3600000000, began, 420, 0, 0, 0, 0, 0, 0, 0, 0, NULL, NULL
         FROM (SELECT (unixepoch() / 10 - 60 - n) * 10000000 AS began FROM numbers)",
    )
    .await;
    let program = Child::start("run", &deployment.config, DEBUG_LOG);
    deployment.insert_payment("e-42-again", 42, 7, 100).await;
    deployment.dead_letter_orders(77..=79).await;
    let address = Client::of(&program).await.address;
    let browser = Browser::start().await;
    let home = format!("http://{address}");
    browser.resize(1200, 720).await;

    sign_in(&browser, &format!("{home}/dead")).await;
    sign_in_and_out_of_another_service(&browser, &home).await;
    browser.shows("delivery:3").await;
    keep_selection_until_confirmed(&browser, &deployment, &home).await;
    filter_by_form(&browser).await;
    navigate_by_keyboard(&browser).await;
    check_live_updates_in_the_seventh_tab(&browser, &deployment, &home).await;
    show_new_problems_while_typing(&browser, &deployment, &home).await;
    check_charts(&browser, &home).await;
    stop_a_requeue_that_was_sent_twice(&browser, &deployment, &home).await;
    pause_resume_and_retry(&browser, &deployment, &home).await;
    check_saved_settings_and_phone_layout(&browser, &home).await;

    // Over plain HTTP to a host name, `Origin` is the only header that identifies the source of a form.
    drain(program).await;
    let home = format!("{}/ops", home.replace("127.0.0.1", "consign.test"));
    let program = Child::start(
        "run",
        &deployment.config,
        &[("CONSIGN__DASHBOARD__LISTEN", &address), ("CONSIGN__DASHBOARD__URL", &home)],
    );
    Client::of(&program).await;
    requeue_without_javascript(&browser, &deployment, &home).await;
    check_html_escaping(&browser, &deployment, &home).await;
    drop(program);
    browser.shows("These numbers are out of date").await;
}

async fn sign_in(browser: &Browser, url: &str) {
    browser.open(url).await;
    browser.click("[name=token]").await;
    browser.press(&format!("{TOKEN}\n")).await;
    browser.shows("mei · operator").await;
}

/// Writes the operator's token, and returns the config section that accepts it.
fn dashboard_section(deployment: &Deployment) -> String {
    deployment.write_file("mei.token", TOKEN);
    format!("{LISTEN}token = [{{ name = 'mei', file = 'mei.token', role = 'operator' }}]\n")
}

/// Starts a dashboard for the deployment, and signs in. Returns the process and its address.
async fn open_dashboard(browser: &Browser, deployment: &Deployment) -> (Child, String) {
    let section = dashboard_section(deployment);
    let config = deployment.copy_config("dashboard.toml", |text| format!("{text}\n{section}"));
    let dashboard = Child::start("dashboard", &config, &[]);
    let home = format!("http://{}", dashboard.dashboard_address().await);
    sign_in(browser, &format!("{home}/dead")).await;
    (dashboard, home)
}

async fn type_into(browser: &Browser, field: &str, text: &str) {
    browser.click(field).await;
    browser.press(text).await;
}

/// Presses the button of an action, waits until the question shows `text`, and confirms it.
async fn confirm(browser: &Browser, action: &str, text: &str) {
    let button = format!("[value={action}]");
    browser.click(&button).await;
    browser.shows(text).await;
    browser.click(&button).await;
}

/// Like [`confirm`], with a note in the action's form.
async fn confirm_with_note(browser: &Browser, action: &str, text: &str) {
    type_into(browser, &format!("form:has([value={action}]) [name=note]"), "T-1").await;
    confirm(browser, action, text).await;
}

async fn sign_in_and_out_of_another_service(browser: &Browser, home: &str) {
    let other = Deployment::on_sqlite_and_embedded().await;
    let (_dashboard, other_home) = open_dashboard(browser, &other).await;

    for service in [home, &other_home] {
        browser.open(&format!("{service}/audit")).await;
        browser.shows("mei · operator").await;
    }
    browser.click("[action$=logout] button").await;
    browser.shows("Sign in").await;

    browser.open(&format!("{home}/dead")).await;
    browser.shows("mei · operator").await;
}

async fn keep_selection_until_confirmed(browser: &Browser, deployment: &Deployment, home: &str) {
    const FORM: &str = "[...document.querySelectorAll('main :checked')].map(box => box.ariaLabel ?? 'all').join() \
                        + '|' + document.querySelector('[name=note]').value";
    assert_eq!(browser.until(FORM).await, "|", "nothing is selected for the operator");
    browser.click("[name=all]").await;
    assert_eq!(browser.until(FORM).await, "all,delivery:1,delivery:2,delivery:3|");
    browser.click("[name=id]").await;
    browser.click("[name=note]").await;
    browser.press("T-2").await;

    browser.click("[value=try]").await;
    browser.shows("delivery:2 was dry-run").await;
    assert_eq!(browser.until(FORM).await, "delivery:2,delivery:3|T-2");
    browser.click("[value=discard]").await;
    browser.shows("Discard 2 dead letters?").await;
    browser.photograph("question").await;
    browser.click("[value=cancel]").await;
    browser.shows("grouped by cause").await;
    assert_eq!(browser.until(FORM).await, "delivery:2,delivery:3|T-2");

    // Back leads to the list, and not to the browser's question whether to send the form again.
    browser.open(&format!("{home}/delivery/1")).await;
    browser.call("/back", json!({})).await;
    browser.shows("grouped by cause").await;

    browser.open(&format!("{home}/delivery/1")).await;
    browser.click("[name=note]").await;
    browser.press("T-3").await;
    browser.click("[value=try]").await;
    browser.shows("delivery:1 was dry-run").await;
    assert_eq!(browser.until(&format!("document.title + {FORM}")).await, "delivery:1 · consign|T-3");
    assert_eq!(deployment.audit_log().await.len(), 2, "expected only the two dry runs");
    browser.open(&format!("{home}/dead")).await;
}

/// The events have no route, so the task waits after its first step.
async fn stop_a_requeue_that_was_sent_twice(browser: &Browser, deployment: &Deployment, home: &str) {
    deployment.run(
        "UPDATE outbox_event SET status = 'DEAD', last_error = 'twice', created_at = {now}, destination = 'gone'
         WHERE event_id IN ('e-11', 'e-12', 'e-13')",
    )
    .await;
    browser.open(&format!("{home}/dead?error=twice")).await;
    browser.click("[name=all]").await;
    browser.click("[name=note]").await;
    browser.press("T-4").await;
    browser.click("[value=requeue]").await;
    browser.shows("Requeue 3 dead letters?").await;

    // This is the first request of a double click, whose response the browser drops.
    let first = "(button => fetch(button.form.getAttribute('action'), { method: 'POST', \
                 body: new URLSearchParams(new FormData(button.form, button)) }).then(answer => answer.url))\
                 (document.querySelector('[value=requeue]'))";
    let task = browser.until(first).await;
    browser.click("[value=requeue]").await;
    browser.shows("1 / 3").await;
    assert_eq!(browser.until("location.href").await, task);
    browser.until("(document.querySelector('main button').click(), true)").await;

    browser.shows("An operator stopped the task").await;
    browser.click("main > p > a[href$=dead]").await;
    browser.shows("e-13").await;
    browser.until("!document.body.innerText.includes('A task is running')").await;
    deployment.run("DELETE FROM outbox_event WHERE destination = 'gone'").await;
}

async fn filter_by_form(browser: &Browser) {
    browser.click("[value=discard]").await;
    browser.until("document.activeElement.matches('[name=note]:invalid')").await;
    browser.click("[data-key=e]").await;
    browser.shows("SENT means").await;
    browser.click("[name=key]").await;
    browser.press("42\n").await;
    browser.shows("SENT 2").await;
    browser.until("document.querySelector('tbody').innerText.trim().startsWith('e-42')").await;
}

async fn navigate_by_keyboard(browser: &Browser) {
    browser.press("gc").await;
    browser.shows("order:42:paid").await;
    browser.press("j\n").await;
    browser.shows("≠ 100").await;
    browser.photograph("conflict").await;
    browser.press("/dead-77\n").await;
    browser.shows("the message was dead-lettered").await;
    browser.photograph("event").await;
}

async fn check_live_updates_in_the_seventh_tab(browser: &Browser, deployment: &Deployment, home: &str) {
    let mut tabs = Vec::new();
    for _ in 0..6 {
        tabs.push(browser.devtools("Target.createTarget", json!({ "url": home, "newWindow": true })).await);
    }
    browser.open(home).await;
    browser.shows("The consumer has given up on messages").await;
    browser.shows("has arrived with different content").await;
    browser.photograph("overview").await;
    browser.until("!document.body.innerText.includes('consign dead list')").await;
    browser.until("(document.querySelectorAll('.problem summary').forEach(it => it.parentElement.open || it.click()), document.body.innerText.includes('consign dead list'))").await;
    browser.open(&format!("{home}/audit")).await;
    browser.until("window.isSamePage = true").await;

    deployment
        .run("UPDATE outbox_event SET status = 'DEAD', last_error = 'too large' WHERE event_id = 'e-7'")
        .await;

    browser
        .until("window.isSamePage && document.querySelector('[data-key=d] span').textContent == '4'")
        .await;
    for tab in tabs {
        browser.devtools("Target.closeTarget", tab).await;
    }
}

async fn show_new_problems_while_typing(browser: &Browser, deployment: &Deployment, home: &str) {
    const NEW: &str = "the config has no route";
    const OLD: [&str; 2] = ["The consumer has given up on messages", "has arrived with different content"];
    browser.open(home).await;
    browser.shows("The relay has given up on events").await;
    // One script does both, so that no reload can come between them.
    browser.until("(document.querySelector('[type=search]').focus(), window.isSamePage = true)").await;
    browser.press("order").await;

    // An error comes first in the list, and so moves all other problems.
    deployment.run(
        "INSERT INTO outbox_event (event_id, event_type, payload, status, destination, available_at, created_at)
         VALUES ('lost', 'OrderPaid', '{}', 'NEW', 'gone', {now}, {now})",
    )
    .await;
    browser.shows(NEW).await;

    for text in OLD {
        browser.shows(text).await;
    }
    browser.press(":42").await;
    assert_eq!(
        browser.until("[window.isSamePage, document.activeElement.value]").await,
        json!([true, "order:42"])
    );
    deployment.run("DELETE FROM outbox_event WHERE event_id = 'lost'").await;
    browser.until(&format!("!document.body.innerText.includes('{NEW}')")).await;
}

async fn check_charts(browser: &Browser, home: &str) {
    /// Whether the first chart has a pixel in the colour of its first line. It reads a copy, because Chromium logs a warning
    /// if one canvas is read repeatedly.
    const IS_DRAWN: &str = "(chart => { const copy = new OffscreenCanvas(chart.width, chart.height).getContext('2d'); \
                            copy.drawImage(chart, 0, 0); const pixels = copy.getImageData(0, 0, chart.width, chart.height); \
                            return new Uint32Array(pixels.data.buffer).includes(0xffc45624) })(document.querySelector('canvas'))";
    browser.call("/se/log", json!({ "type": "browser" })).await;
    browser.open(home).await;

    browser.until(IS_DRAWN).await;
    browser.shows("peak 42").await;
    // A new alert reloads the page, which hides the tooltip until the mouse moves again.
    let hover = "(area => (area.dispatchEvent(new MouseEvent('mousemove', { clientX: area.getBoundingClientRect().x + 9, \
                 clientY: area.getBoundingClientRect().y + 9, movementX: 1 })), area.innerText))(document.querySelector('.u-over'))";
    browser.until(&format!("{hover}.includes('published: 42')")).await;
    assert_eq!(
        browser.call("/se/log", json!({ "type": "browser" })).await,
        json!([]),
        "the policy is not violated"
    );
}

async fn pause_resume_and_retry(browser: &Browser, deployment: &Deployment, home: &str) {
    const FORM: &str = "form[action$='consumer=points-award']";
    browser.open(&format!("{home}/flow")).await;
    browser.click(&format!("{FORM} [name=note]")).await;
    browser.press("new release").await;
    browser.click(&format!("{FORM} [value=pause]")).await;
    browser.shows("Z: new release").await;
    browser.shows("paused for").await;
    browser.photograph("pause").await;
    browser.click("[value=resume]").await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM consign_pause", 0).await;

    deployment.run(
        "UPDATE outbox_event SET status = 'NEW', attempts = 1, last_error = 'nack', available_at = '2037-01-01 00:00:00.000000'
         WHERE event_id IN ('e-1', 'e-2')",
    )
    .await;
    for (page, button, waiting) in [("event/e-1", "retry", 1), ("events?error=nack", "retry_all", 0)] {
        browser.open(&format!("{home}/{page}")).await;
        browser.photograph(button).await;
        browser.click(&format!("[value={button}]")).await;
        deployment
            .until(
                WAIT_LIMIT,
                "SELECT COUNT(*) FROM outbox_event WHERE status <> 'SENT' AND event_id IN ('e-1', 'e-2')",
                waiting,
            )
            .await;
    }
    browser.shows("Events that are due now: 1").await;
    deployment.run("DELETE FROM consign_audit").await;
}

async fn check_saved_settings_and_phone_layout(browser: &Browser, home: &str) {
    browser.click("#language").await;
    browser.shows("审计").await;
    browser.click("#theme").await;
    browser.shows("深色").await;
    browser.resize(390, 800).await;
    for page in ["", "events?status=SENT", "conflict/1", "reconcile", "flow", "event/dead-77", "dead"] {
        browser.open(&format!("{home}/{page}")).await;
        let seen = "[document.documentElement.lang, getComputedStyle(document.body).colorScheme, \
                    document.documentElement.scrollWidth, document.querySelector('main').scrollWidth]";
        assert_eq!(browser.until(seen).await, json!(["zh-CN", "dark", 390, 390]), "{page}");
        let notes = "[...document.querySelectorAll('[name=note]')].map(note => note.offsetWidth)";
        let widths = browser.until(notes).await;
        assert!(
            widths.as_array().unwrap().iter().all(|width| width.as_u64() >= Some(100)),
            "{page}: {widths}"
        );
        let height = browser.until("document.documentElement.scrollHeight").await;
        assert!(!page.starts_with("events") || height.as_u64() < Some(3500), "{page} is {height} px high");
    }
    browser.photograph("phone").await;
    browser.resize(1200, 720).await;
}

async fn requeue_without_javascript(browser: &Browser, deployment: &Deployment, home: &str) {
    browser.devtools("Emulation.setScriptExecutionDisabled", json!({ "value": true })).await;
    sign_in(browser, &format!("{home}/dead")).await;
    assert_eq!(
        browser.until("[document.getElementById('keys').hidden]").await,
        json!([true]),
        "no script has run"
    );
    deployment.run("INSERT INTO points_account VALUES (55, 0)").await;

    browser.click(".letters [name=all]").await;
    browser.click("[value=try]").await;
    browser.shows("the message would be applied").await;
    browser.photograph("dead").await;
    browser.click("[name=note]").await;
    browser.press("T-1\n").await;
    browser.click("[value=requeue]").await;
    browser.shows("Requeue 3 dead letters?").await;
    browser.click("[value=requeue]").await;

    browser.shows("Finished").await;
    assert_eq!(
        (deployment.points(55).await, deployment.audit_log().await.len()),
        (30, 4),
        "expected one dry run, three requeues, and no action from the Enter key"
    );
    browser.devtools("Emulation.setScriptExecutionDisabled", json!({ "value": false })).await;
}

async fn check_html_escaping(browser: &Browser, deployment: &Deployment, home: &str) {
    const MARKUP: &str =
        "\"'></title></pre><img class=x src=//x.test onerror=alert(1)><script class=x>alert(1)</script>";
    let sql = |text: &str| format!("'{}'", text.replace('\'', "''"));
    let text = sql(MARKUP);
    let object = sql(&json!({ MARKUP: MARKUP }).to_string());
    let all = |columns: &str| {
        columns.split(' ').map(|column| format!("{column} = {text}")).collect::<Vec<_>>().join(", ")
    };
    deployment.run(&format!(
        "UPDATE outbox_event SET {}, payload = {object}, headers = {object} WHERE event_id = 'e-7';
         UPDATE consumed_operation SET {} WHERE event_id = 'e-8';
         UPDATE consign_conflict SET {}, payload = {object}, headers = {object};
         UPDATE consign_dead_delivery SET {}, headers = {object}, resolved_at = NULL, resolution = NULL;
         UPDATE consign_audit SET {};
         INSERT INTO consign_pause VALUES ('consumer ' || {text}, {text}, {text}, {text});
         INSERT INTO consign_process VALUES ('x', 'x', '9999', {})",
        all("event_id aggregate_id aggregate_type event_type business_key destination route_key last_error"),
        all("business_key event_id"),
        all("consumer_name business_key event_id existing_event_id comparison existing"),
        all("consumer_name business_key message_id message_type reason payload"),
        all("actor action subject detail"),
        sql(&json!({ "name": MARKUP, "command": MARKUP, "version": MARKUP, "unready": [MARKUP],
            "levels": { "consign_outbox_failing_events <i/class=x> a": 1 }, "causes": { "consign_outbox_failing_events <i/class=x> a": MARKUP } }).to_string()),
    ))
    .await;
    assert_eq!(run_command(&["reconcile"], &deployment.config).code, 3);
    browser.call("/se/log", json!({ "type": "browser" })).await;
    let client = Client::at(&home.replace("http://consign.test", "127.0.0.1").replace("/ops", ""));
    client.with("authorization", &format!("Bearer {TOKEN}")).until("/flow", "onerror").await;

    let filter = ["type", "destination", "key", "error"].map(|field| format!("{field}={MARKUP}")).join("&");
    let asked = [
        format!("event?id={MARKUP}"),
        format!("search?q={MARKUP}2"),
        format!("search?q={}", &MARKUP[..20]),
        format!("events?{filter}"),
        format!("dead?{filter}"),
    ];
    let pages = [
        "",
        "flow",
        "events?status=DEAD",
        "dead",
        "delivery/1",
        "conflicts",
        "conflict/1",
        "reconcile?check=points-award",
        "audit",
    ];
    for page in asked.iter().map(String::as_str).chain(pages) {
        browser.open(&format!("{home}/{page}")).await;
        browser.shows(MARKUP).await;
        assert_eq!(browser.until("document.querySelectorAll('.x, [onerror]').length").await, 0, "{page}");
    }

    // Content Security Policy violations and failed requests would appear in this log.
    assert_eq!(browser.call("/se/log", json!({ "type": "browser" })).await, json!([]));
}
