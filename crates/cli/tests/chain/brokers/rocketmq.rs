//! Fixes for findings about RocketMQ topics, groups and proxies.

use std::collections::BTreeMap;

use consign_rocketmq::TopicKind;
use consign_rocketmq::admin::{Admin, AdminOptions, GroupConfig, TopicConfig};
use consign_testkit::servers::closed_port;
use tokio::time::{Instant, sleep};

use super::{Checked, apply_topology, check_topology, run_doctor};
use crate::harness::command::run_command;
use crate::harness::{Broker, Deployment, WAIT_LIMIT, environment};

/// Findings about the test cluster itself, which do not depend on the topology.
const OF_THE_CLUSTER: [&str; 7] = [
    "broker-disk",
    "broker-not-durable",
    "broker-not-flushed",
    "broker-not-replicated",
    "group-auto-create",
    "group-members-hidden",
    "pop-redelivery",
];

/// The config of one topic and its group. NAMESRV is replaced by the name server's address.
const FIFO: &str = r#"
    name_servers = ["NAMESRV"]
    topic = [{ name = "NAME", type = "fifo", queues = 2 }]
    group = [{ name = "NAME", topic = "NAME", retries = 3 }]
"#;

fn name_server() -> String {
    environment("CONSIGN_TEST_ROCKETMQ_NAMESRV")
}

fn admin() -> Admin {
    Admin::new(AdminOptions::new(&name_server()).unwrap()).for_lookups()
}

fn check_cluster(deployment: &Deployment, text: &str) -> Checked {
    check_topology(deployment, &text.replace("NAMESRV", &name_server()))
}

/// Returns the codes of the findings about the topology, without those about the test cluster.
fn topology_codes(deployment: &Deployment, text: &str) -> Vec<String> {
    let found = check_cluster(deployment, text);
    assert_eq!(found.refusal, "");
    let ours = found.codes().into_iter().filter(|code| !OF_THE_CLUSTER.contains(code));
    ours.map(str::to_owned).collect()
}

/// Waits until no finding is left. Name servers learn of new topics with a delay.
async fn until_no_finding(deployment: &Deployment, text: &str) {
    let end = Instant::now() + WAIT_LIMIT;
    while !topology_codes(deployment, text).is_empty() {
        assert!(Instant::now() < end, "{:#?}", check_cluster(deployment, text).problems);
        sleep(std::time::Duration::from_millis(100)).await;
    }
}

/// Applies the topology and waits until it matches the config.
async fn create_topology(deployment: &Deployment, text: &str) {
    let applied = apply_topology(deployment, &text.replace("NAMESRV", &name_server()));
    assert_eq!(applied.code, 0, "{}", applied.stderr);
    until_no_finding(deployment, text).await;
}

/// Emulates the `mqadmin` command in a fix. Omitted options get the defaults of apache/rocketmq 5.5.0
/// (`UpdateSubGroupSubCommand`, `UpdateTopicSubCommand`).
async fn mqadmin(fix: &str) {
    let command = fix.split_once("mqadmin ").unwrap_or_else(|| panic!("no command: {fix}")).1;
    let mut words = command.split_whitespace();
    let name = words.next().unwrap();
    let mut options = BTreeMap::new();
    while let (Some(option), Some(value)) = (words.next(), words.next()) {
        options.insert(option, value);
    }
    let number = |option, default| options.get(option).map_or(default, |value: &&str| value.parse().unwrap());
    let is = |option, default| options.get(option).map_or(default, |value: &&str| *value == "true");
    let broker = options["-b"];
    match name {
        "updateSubGroup" => {
            let group = GroupConfig {
                enabled: is("-s", true),
                ..GroupConfig::new(options["-g"], is("-o", false), number("-r", 16))
            };
            admin().put_group(broker, &group).await.unwrap();
        }
        "updateTopic" => {
            let kind = options.get("-a").map(|attribute| attribute.strip_prefix("+message.type=").unwrap());
            let topic = TopicConfig {
                read_queues: number("-r", 8),
                write_queues: number("-w", 8),
                permission: number("-p", 6),
                ..TopicConfig::new(options["-t"], &TopicKind::new(kind.unwrap_or("NORMAL")), 8)
            };
            admin().put_topic(broker, &topic).await.unwrap();
        }
        other => panic!("unknown command {other}"),
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ (--full)"]
async fn topics_and_groups_are_made_as_the_fix_says() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);

    let before = check_cluster(&deployment, FIFO);
    create_topology(&deployment, FIFO).await;

    for code in ["topic-missing", "topic-not-routed", "group-missing"] {
        let fixes = before.fixes(code);
        assert!(fixes[0].starts_with("run `consign topology apply`"), "{code}: {:#?}", before.problems);
    }
}

/// `mqadmin` resets every omitted option to its default, so the fix must name all options that matter.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ (--full)"]
async fn a_group_is_as_configured_after_the_command_of_each_fix() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    create_topology(&deployment, FIFO).await;
    let master = admin().masters().await.unwrap()[0].address.clone();
    let right = GroupConfig::new(deployment.name.as_str(), true, 3);
    for (code, wrong) in [
        ("group-disabled", GroupConfig { enabled: false, ..right.clone() }),
        ("group-not-ordered", GroupConfig { ordered: false, ..right.clone() }),
        ("group-retries-differ", GroupConfig { retries: 5, ..right.clone() }),
    ] {
        admin().put_group(&master, &wrong).await.unwrap();

        let before = check_cluster(&deployment, FIFO);
        mqadmin(before.fixes(code)[0]).await;

        assert_eq!(topology_codes(&deployment, FIFO), Vec::<&str>::new(), "{code}");
    }

    admin().put_group(&master, &GroupConfig { retries: 5, ..right.clone() }).await.unwrap();
    let before = check_cluster(&deployment, FIFO);
    assert!(before.fixes("group-retries-differ")[0].starts_with("write retries = 5 in the topology"));
    assert_eq!(topology_codes(&deployment, &FIFO.replace("retries = 3", "retries = 5")), Vec::<&str>::new());

    admin().put_group(&master, &right).await.unwrap();
    let unordered = FIFO.replace("retries = 3", "retries = 3, ordered = false");
    let before = check_cluster(&deployment, &unordered);
    mqadmin(before.fixes("group-ordered")[0]).await;
    assert_eq!(topology_codes(&deployment, &unordered), Vec::<&str>::new());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ (--full)"]
async fn a_topic_is_as_configured_after_the_command_of_each_fix() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    create_topology(&deployment, FIFO).await;
    let master = admin().masters().await.unwrap()[0].address.clone();
    let right = TopicConfig::new(deployment.name.as_str(), &TopicKind::Fifo, 2);
    for (code, wrong) in [
        ("topic-closed", TopicConfig { permission: 4, ..right.clone() }),
        ("topic-differs", TopicConfig { read_queues: 1, write_queues: 1, ..right.clone() }),
        ("topic-differs", TopicConfig::new(deployment.name.as_str(), &TopicKind::Normal, 2)),
    ] {
        admin().put_topic(&master, &wrong).await.unwrap();

        let before = check_cluster(&deployment, FIFO);
        mqadmin(before.fixes(code)[0]).await;

        until_no_finding(&deployment, FIFO).await;
    }

    admin().put_topic(&master, &TopicConfig { read_queues: 4, write_queues: 4, ..right }).await.unwrap();
    let before = check_cluster(&deployment, FIFO);
    assert!(before.fixes("topic-differs")[0].starts_with("change type or queues in the topology"));
    create_topology(&deployment, &FIFO.replace("queues = 2", "queues = 4")).await;
}

/// A broker accepts mixed-type topics only with `enableMixedMessageType`.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ (--full)"]
async fn a_rejected_topic_is_created_after_the_fix() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    let mixed = FIFO.replace("fifo", "mixed");

    let refused = apply_topology(&deployment, &mixed.replace("NAMESRV", &name_server()));
    create_topology(&deployment, FIFO).await;

    refused.assert_stderr(1, &["use a topic of another type, or set enableMixedMessageType=true"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs a second RocketMQ proxy (--full)"]
async fn fixes_make_the_cluster_visible_and_reachable() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    let proxy = environment("CONSIGN_TEST_ROCKETMQPROXY_REMOTING");
    let closed = closed_port();
    let seen = r#"name_servers = ["NAMESRV"]"#;

    let unseen = check_cluster(&deployment, "");
    let away = check_cluster(&deployment, &format!("name_servers = [\"127.0.0.1:{closed}\"]"));

    assert!(unseen.fixes("broker-not-visible")[0].starts_with("set name_servers to host:9876"));
    assert!(away.fixes("broker-unreachable")[0].contains("or correct name_servers"));
    assert_eq!(topology_codes(&deployment, seen), Vec::<&str>::new());

    create_topology(&deployment, FIFO).await;
    let hidden = check_cluster(&deployment, FIFO);
    let with_endpoint = check_cluster(&deployment, &format!("remoting_endpoints = [\"{proxy}\"]\n{FIFO}"));
    let fix = hidden.fixes("group-members-hidden")[0];
    assert!(fix.starts_with("set remoting_endpoints to the remoting port of every proxy"), "{fix}");
    assert_eq!(with_endpoint.fixes("group-members-hidden"), Vec::<&str>::new());
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ (--full)"]
async fn a_url_that_is_no_proxy_is_an_error_until_it_is_removed() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    let url = format!("url = \"rocketmq://{}\"", name_server());

    let before = run_doctor(&deployment, &format!("{url}\nname_servers = [\"{}\"]", name_server()));

    let is_remedy = |fix: &&str| fix.contains("remove url") && fix.contains("mqbroker --enable-proxy");
    assert!(before.fixes("broker-unreachable").iter().any(is_remedy), "{:#?}", before.problems);
    deployment.replace_in_config(&url, "");
    // A request to a busy broker can time out.
    let is_reached = async || {
        let after = run_command(&["doctor", "--json"], &deployment.config);
        after.mentions("broker-version") && !after.mentions("broker-unreachable")
    };
    deployment.eventually(WAIT_LIMIT, "doctor reaches the brokers", is_reached).await;
}

/// These findings come from the config alone, without a request to the cluster.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs RocketMQ (--full)"]
async fn fixes_correct_rocketmq_config_errors() {
    let deployment = Deployment::on_sqlite(Broker::RocketMq);
    let plain = deployment.broker.url().replace("rocketmq://", "");
    let ordered =
        "[relay]\nmode = \"ordered\"\n[[route]]\nevent_type = \"*\"\ndestination = \"main\"\nkey = \"NAME\"";
    let two = |name: &str| {
        format!(
            "url = \"URL\"\ntopic = [{{ name = \"NAME\" }}]\n[destination.other]\ntype = \"rocketmq\"\nurl = \"URL\"\n\
             topic = [{{ name = \"{name}\", type = \"fifo\" }}]"
        )
    };
    let secure = format!("url = \"rocketmqs://{plain}\"\nname_servers = [\"NAMESRV\"]");
    let cases = [
        (
            "name-reserved",
            "topic = [{ name = \"rmq_sys_points\" }]".to_owned(),
            "rename the topic",
            "topic = [{ name = \"points\" }]".to_owned(),
        ),
        (
            "name-reserved",
            "topic = [{ name = \"p\" }]\ngroup = [{ name = \"CID_RMQ_SYS_p\", topic = \"p\" }]".to_owned(),
            "rename the group",
            "topic = [{ name = \"p\" }]\ngroup = [{ name = \"p\", topic = \"p\" }]".to_owned(),
        ),
        (
            "timeout-in-milliseconds",
            "url = \"URL?request_timeout=3000\"".to_owned(),
            "write request_timeout=3 ",
            "url = \"URL?request_timeout=3\"".to_owned(),
        ),
        ("topic-contradicts", two("NAME"), "use a separate topic for each message type", two("NAME-fifo")),
        (
            "order-lost",
            format!("topic = [{{ name = \"NAME\" }}]\n{ordered}"),
            "set message_type = \"fifo\" and use fifo topics",
            format!("message_type = \"fifo\"\ntopic = [{{ name = \"NAME\", type = \"fifo\" }}]\n{ordered}"),
        ),
        (
            "administration-in-plain-text",
            secure.clone(),
            "set remoting_tls = \"verified\" if those servers have certificates",
            format!("{secure}\nremoting_tls = \"verified\""),
        ),
        (
            "administration-in-plain-text",
            secure.clone(),
            "remoting_tls = \"off\" if the network is trusted",
            format!("{secure}\nremoting_tls = \"off\""),
        ),
    ];
    for (code, wrong, says, right) in cases {
        let (before, after) = [wrong, right]
            .map(|text| run_doctor(&deployment, &text.replace("NAMESRV", &name_server())))
            .into();

        let fixes = before.fixes(code);
        assert!(
            fixes.first().is_some_and(|fix| fix.contains(says)),
            "{:#?}{}",
            before.problems,
            before.refusal
        );
        assert_eq!((after.fixes(code), after.refusal.as_str()), (vec![], ""));
    }
}
