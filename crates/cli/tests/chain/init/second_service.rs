//! A second service on the same database gets its own outbox, and the first service can repeat its `init`.

use std::collections::BTreeSet;
use std::path::PathBuf;

use super::shell;
use crate::harness::child::drain;
use crate::harness::command::{run_command, run_with_variables, set_up};
use crate::harness::rabbitmq::RabbitMqClient;
use crate::harness::{Broker, Child, Database, Deployment, WAIT_LIMIT, assert_contains};
use crate::operations::pushes::Handler;

const EVENTS: u32 = 20;
const RECORDS: &str = "SELECT COUNT(*) FROM consign_process WHERE subject = 'destinations'";

/// A service with its own folder, which has its name.
struct Service<'d> {
    deployment: &'d Deployment,
    name: &'static str,
    folder: PathBuf,
    config: PathBuf,
    /// The schema of consign's tables with a dot, or nothing.
    prefix: &'static str,
}

impl<'d> Service<'d> {
    fn new(deployment: &'d Deployment, name: &'static str) -> Self {
        let folder = deployment.folder.path().join(name);
        std::fs::create_dir(&folder).unwrap();
        Self { deployment, name, config: folder.join("consign.toml"), folder, prefix: "" }
    }

    /// Returns the exit code of a script, and its output followed by the config.
    fn shell(&self, script: &str) -> (i64, String) {
        // SQLite's file is in the folder above.
        let url = self.deployment.store_url().replace("sqlite:", "sqlite:../");
        tokio::task::block_in_place(|| shell(script, &self.folder, &url))
    }

    #[track_caller]
    fn init(&self, flags: &str, code: i64, shows: &[&str]) -> String {
        let (actual, output) = self.shell(&format!("consign init --database $DATABASE --yes {flags}"));
        assert_eq!(actual, code, "{flags}: {output}");
        assert_contains(&output, shows);
        output
    }

    /// Runs an `init` that is refused, and then the command that it prints.
    #[track_caller]
    fn follow_refusal(&self, flags: &str) -> String {
        let refusal = self.init(flags, 2, &["a relay sends the events of", "no config"]);
        let command = refusal.lines().map(str::trim).find(|line| line.starts_with("consign init ")).unwrap();
        assert_eq!(
            refusal.contains("client packages write only to"),
            command.contains("--table"),
            "{refusal}"
        );
        let (code, output) = self.shell(command);
        assert_eq!(code, 0, "{command}: {output}");
        output
    }

    fn table(&self) -> String {
        let config: toml::Table = std::fs::read_to_string(&self.config).unwrap().parse().unwrap();
        let table = config["outbox"][0]["table"].as_str().unwrap();
        format!("{}{}", self.prefix, table.trim_start_matches(self.prefix))
    }

    /// Adds a consumer that copies the events of a queue to the table `received`.
    fn consume(&self, queue: &str) {
        let name = self.name;
        let consumer = format!(
            "\n[[consumer]]\nname = '{name}'\nsource = 'main'\nqueue = '{queue}'\nkey = '{{event_id}}'\n\
             bind.name = {{ pointer = '/name', type = 'string' }}\n\
             statement = [{{ sql = \"INSERT INTO received VALUES ('{name}', :name)\" }}]\n"
        );
        std::fs::write(&self.config, std::fs::read_to_string(&self.config).unwrap() + &consumer).unwrap();
    }

    /// Starts the service's relay, and waits for its record.
    async fn start(&self) -> Child {
        set_up(&self.config);
        let relay = Child::start("run", &self.config, &[]);
        let table = self.table().replace(self.prefix, "");
        let records = RECORDS.replace("FROM ", &format!("FROM {}", self.prefix));
        self.deployment.until(WAIT_LIMIT, &format!("{records} AND facts LIKE '%{table}%'"), 1).await;
        relay
    }

    /// Writes events with the same ids as every other service does, and waits until they are sent.
    async fn emit(&self) {
        let table = self.table();
        let row = |number| format!("('{number}', 1, 'Changed', '{{\"name\":\"{}-{number}\"}}')", self.name);
        let rows = (0..EVENTS).map(row).collect::<Vec<_>>().join(", ");
        let insert =
            format!("INSERT INTO {table} (event_id, aggregate_id, event_type, payload) VALUES {rows}");
        self.deployment.run(&insert).await;
        let sent = format!("SELECT COUNT(*) FROM {table} WHERE status = 'SENT'");
        self.deployment.until(WAIT_LIMIT, &sent, EVENTS).await;
    }

    fn event_names(&self) -> BTreeSet<String> {
        (0..EVENTS).map(|number| format!("{}-{number}", self.name)).collect()
    }
}

/// Returns a handler, and the flag that pushes to it.
async fn start_handler() -> (Handler, String) {
    let handler = Handler::start().await;
    handler.set_gateway_status(Some(204));
    let flag = format!("--push-to {}", handler.url.split('?').next().unwrap());
    (handler, flag)
}

async fn each_service_gets_only_its_own_pushes(database: Database, schema: Option<&'static str>) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let [mut orders, mut users] = ["orders", "users"].map(|name| Service::new(&deployment, name));
    let (orders_handler, to_orders) = start_handler().await;
    let (users_handler, to_users) = start_handler().await;
    let schema_flag = schema.map(|prefix| format!("--schema {}", prefix.trim_end_matches('.')));
    orders.prefix = schema.unwrap_or_default();
    users.prefix = if schema.is_some() { "users." } else { "" };
    orders.init(&format!("{to_orders} {}", schema_flag.unwrap_or_default()), 0, &[]);
    let _first = orders.start().await;

    let config = users.follow_refusal(&to_users);
    let _second = users.start().await;
    orders.emit().await;
    users.emit().await;

    // The client packages can write to another schema, but not to another name.
    assert_eq!(users.table(), if schema.is_some() { "users.outbox_event" } else { "users_outbox" });
    assert_contains(&config, &["name = \"users\""]);
    for (service, handler) in [(&orders, &orders_handler), (&users, &users_handler)] {
        let name = |body: Vec<u8>| {
            serde_json::from_slice::<serde_json::Value>(&body).unwrap()["name"].as_str().unwrap().to_owned()
        };
        assert_eq!(handler.bodies(204).into_iter().map(name).collect::<BTreeSet<_>>(), service.event_names());
    }
    // Handlers must not take each other's events for duplicates, so they need their own markers or their own ids.
    if schema.is_some() {
        assert_eq!(deployment.number("SELECT COUNT(*) FROM users.consumed_operation").await, 0);
    } else {
        assert!(orders_handler.ids().iter().all(|id| !users_handler.ids().contains(id)));
    }
}

async fn each_service_gets_only_its_own_messages(database: Database) {
    let deployment = Deployment::new(database, Broker::Embedded).await;
    deployment.run("CREATE TABLE received (service VARCHAR(20), name VARCHAR(20))").await;
    let [orders, users] = ["orders", "users"].map(|name| Service::new(&deployment, name));
    let queues = [&orders, &users].map(|service| deployment.queue_name(service.name));
    let flags = |queue: &str| format!("--broker {} --name {queue}", Broker::RabbitMq4.url());
    orders.init(&flags(&queues[0]), 0, &[]);
    orders.consume(&queues[0]);
    let first = orders.start().await;

    users.follow_refusal(&flags(&queues[1]));
    users.consume(&queues[1]);
    let second = users.start().await;
    orders.emit().await;
    users.emit().await;
    deployment.until(WAIT_LIMIT, "SELECT COUNT(*) FROM received", 2 * EVENTS).await;
    drain(first).await;
    drain(second).await;

    let all_queues: Vec<String> = queues.iter().flat_map(|it| [it.clone(), format!("{it}-dead")]).collect();
    RabbitMqClient::open(Broker::RabbitMq4).await.delete(&all_queues, &queues).await;
    for service in [&orders, &users] {
        let names = format!("SELECT name FROM received WHERE service = '{}'", service.name);
        assert_eq!(BTreeSet::from_iter(deployment.lines(&names).await), service.event_names());
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn each_service_gets_only_its_own_pushes_on_postgres() {
    each_service_gets_only_its_own_pushes(Database::Postgres, None).await;
    each_service_gets_only_its_own_pushes(Database::Postgres, Some("consign.")).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn each_service_gets_only_its_own_pushes_on_mysql() {
    each_service_gets_only_its_own_pushes(Database::MySql, None).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and RabbitMQ"]
async fn each_service_gets_only_its_own_messages_on_postgres() {
    each_service_gets_only_its_own_messages(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and RabbitMQ"]
async fn each_service_gets_only_its_own_messages_on_mysql() {
    each_service_gets_only_its_own_messages(Database::MySql).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_same_command_a_named_table_and_a_replaced_config_are_never_refused() {
    const OWN: &str = "for the outbox table outbox_event.";
    const HERE: &str = "--push-to http://127.0.0.1:1/orders";
    const ELSEWHERE: &str = "--push-to http://127.0.0.1:1/users";
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let [orders, clone, named, users, third] =
        ["orders", "clone", "named", "users", "third"].map(|name| Service::new(&deployment, name));
    orders.init(HERE, 0, &[]);
    drain(orders.start().await).await;

    named.init(ELSEWHERE, 2, &["another URL on that server", "add --table outbox_event"]);
    named.init(&format!("{ELSEWHERE} --force"), 2, &["no config"]);
    named.init(&format!("{ELSEWHERE} --table outbox_event"), 0, &[OWN, "but this config would send them"]);

    // From here on, the database has two outboxes.
    users.follow_refusal(ELSEWHERE);
    drain(users.start().await).await;
    clone.init(HERE, 0, &[OWN]);
    orders.init("--push-to http://127.0.0.1:1/moved --force", 0, &[OWN]);
    users.init(&format!("{ELSEWHERE} --force"), 0, &["table users_outbox.", "has a consumer named \"app\""]);
    assert_contains(&third.follow_refusal("--broker embedded:q.db"), &["table = \"third_outbox\""]);
}

#[tokio::test(flavor = "multi_thread")]
async fn neither_the_record_nor_the_refusal_has_a_secret() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let [orders, users] = ["orders", "users"].map(|name| Service::new(&deployment, name));
    orders.init("--push-to http://127.0.0.1:1/s3cr3t", 0, &[]);
    drain(orders.start().await).await;

    let refusal = users.init(
        "--push-to \"http://127.0.0.1:1/users?token=s3cr3t\" --name app",
        2,
        &["--push-to '${CONSIGN_PUSH_TO_URL}'", "set the variable CONSIGN_PUSH_TO_URL", "--name app2"],
    );

    let record =
        deployment.first_value("SELECT facts FROM consign_process WHERE subject = 'destinations'").await;
    assert_contains(&record, &["http://127.0.0.1:"]);
    assert!(!record.contains("s3cr3t") && !refusal.contains("s3cr3t"), "{record}\n{refusal}");
}

/// A relay of the Rust library writes no record.
async fn a_used_table_without_a_record_gets_only_a_note(database: Database) {
    const NOTE: &str = "a relay has already used outbox_event";
    let deployment = Deployment::new(database, Broker::Embedded).await;
    let [orders, early, late] = ["orders", "early", "late"].map(|name| Service::new(&deployment, name));
    orders.init("--broker embedded:q.db", 0, &[]);
    set_up(&orders.config);
    let before = early.init("--broker embedded:q.db", 0, &[]);

    let relay = orders.start().await;
    orders.emit().await;
    drain(relay).await;
    deployment.run("DELETE FROM consign_process").await;

    assert!(!before.contains(NOTE), "{before}");
    late.init("--broker embedded:q.db", 0, &[NOTE]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_used_table_without_a_record_gets_only_a_note_on_sqlite() {
    a_used_table_without_a_record_gets_only_a_note(Database::Sqlite).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL and PostgreSQL"]
async fn a_used_table_without_a_record_gets_only_a_note_on_servers() {
    a_used_table_without_a_record_gets_only_a_note(Database::MySql).await;
    a_used_table_without_a_record_gets_only_a_note(Database::Postgres).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_short_run_and_a_changed_destination_are_recorded() {
    let deployment = Deployment::on_sqlite(Broker::Embedded);
    let [orders, clone] = ["orders", "clone"].map(|name| Service::new(&deployment, name));

    for path in ["before", "after"] {
        orders.init(&format!("--push-to http://127.0.0.1:1/{path} --force"), 0, &[]);
        set_up(&orders.config);
        let variables = [("CONSIGN__DASHBOARD__LISTEN", "127.0.0.1:0")];
        run_with_variables(&["run", "--until-idle"], &orders.config, &variables).assert_success();
    }

    clone.init("--push-to http://127.0.0.1:1/before", 2, &["no config"]);
    clone.init("--push-to http://127.0.0.1:1/after", 0, &["a relay already sends"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn the_source_table_of_a_service_with_another_schema_is_not_taken() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    deployment
        .run("CREATE TABLE outbox (id SERIAL PRIMARY KEY, type TEXT, payload JSON, sent_at TIMESTAMPTZ)")
        .await;
    let [orders, users] = ["orders", "users"].map(|name| Service::new(&deployment, name));
    orders.init("--broker embedded:q.db --schema a", 0, &["for the outbox table outbox."]);
    set_up(&orders.config);
    let _relay = Child::start("run", &orders.config, &[]);
    deployment.until(WAIT_LIMIT, &RECORDS.replace("FROM ", "FROM a."), 1).await;

    users.follow_refusal("--broker embedded:q.db --schema b --event-type Changed");
    run_command(&["migrate"], &users.config).assert_success();

    assert_eq!(deployment.number("SELECT COUNT(*) FROM b.users_outbox").await, 0);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL and the script program"]
async fn on_a_terminal_init_proposes_a_schema_and_asks_before_it_takes_an_outbox() {
    let deployment = Deployment::new(Database::Postgres, Broker::Embedded).await;
    let [mut orders, users] = ["orders", "users"].map(|name| Service::new(&deployment, name));
    let answer = |service: &Service<'_>, answers: &str| {
        let program = env!("CARGO_BIN_EXE_consign");
        let flags = format!("--ordered no --push-to http://127.0.0.1:1/{}", service.name);
        let command = format!("'{program}' init --database '$DATABASE' {flags}");
        service.shell(&format!("printf \"{answers}\" | /usr/bin/script -qec \"{command}\" /dev/null"))
    };

    let (code, output) = answer(&orders, "\n");
    assert_eq!(code, 0, "{output}");
    assert_contains(&output, &["[consign]", "schema = \"consign, public\""]);
    orders.prefix = "consign.";
    let _relay = orders.start().await;

    for (answers, wanted, shows) in [("\n\n", 2, "--new-table"), ("\nyes\n", 0, "Wrote consign.toml")] {
        let (code, output) = answer(&users, answers);
        assert_eq!(code, wanted, "{output}");
        assert_contains(&output, &["the outbox of this service (yes or no)? [no]", shows]);
    }
}
