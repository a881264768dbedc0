//! Where a consumer group starts after an interrupted setup, and in a queue whose first message has expired.

use std::io;

use consign_broker::rocketmq::{Admin, RocketMqSource, SourceOptions, TopicKind, Topology};
use consign_core::outcome::Outcome;
use consign_core::ports::Source;
use serde_json::Value;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::classic::admin_of;
use super::classic::peer::{NameServer, read_frame, write_frame};
use super::fixture::Fixture;
use super::unique;
use crate::events::{ack, event, eventually, next};

const UPDATE_CONSUMER_OFFSET: i32 = 15;
const GET_MIN_OFFSET: i32 = 31;

/// Changes the header of the response to a request. `None` closes the connection instead.
type Change = fn(request: &Value, response: Value) -> Option<Value>;

/// A shared broker cannot delete the messages of one topic.
const EXPIRE_FIRST_MESSAGE: Change = |request, mut response| {
    if request["code"] == GET_MIN_OFFSET {
        response["extFields"]["offset"] = "1".into();
    }
    Some(response)
};
const INTERRUPT_AT_FIRST_OFFSET: Change =
    |request, response| (request["code"] != UPDATE_CONSUMER_OFFSET).then_some(response);

/// Leads an admin client to the real master, and changes its responses.
struct Gateway {
    admin: Admin,
    _name_server: NameServer,
    _task: JoinSet<()>,
}

impl Gateway {
    async fn start(fixture: &Fixture, change: Change) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let name_server = NameServer::start().await;
        name_server.set_route(&fixture.topic, &[("a", &listener.local_addr().unwrap().to_string())]);
        let master = fixture.master.clone();
        let mut task = JoinSet::new();
        task.spawn(async move {
            while let Ok((client, _)) = listener.accept().await {
                tokio::spawn(forward(client, master.clone(), change));
            }
        });
        Self { admin: admin_of(&name_server.address), _name_server: name_server, _task: task }
    }
}

async fn forward(mut client: TcpStream, master: String, change: Change) -> io::Result<()> {
    let mut master = TcpStream::connect(master).await?;
    loop {
        let (request, body) = read_frame(&mut client).await?;
        write_frame(&mut master, &request, &body).await?;
        let (response, body) = read_frame(&mut master).await?;
        let Some(response) = change(&request, response) else { return Ok(()) };
        write_frame(&mut client, &response, &body).await?;
    }
}

/// Returns a topic with at least two messages in one queue, and the options and topology of a group that does not exist.
async fn used_topic() -> (Fixture, SourceOptions, Topology) {
    const MESSAGES: usize = 8;
    let fixture = Fixture::new(TopicKind::Normal).await;
    let destination = fixture.destination().await;
    for number in 0..MESSAGES {
        let outcome = fixture.publish(&destination, event(format!("e-{number}"), "{}")).await;
        assert!(matches!(outcome, Outcome::Confirmed(_)), "{outcome:?}");
    }
    fixture.stored(MESSAGES).await;
    let options = fixture.source_options(&unique("group"), &fixture.topic);
    let topology = Topology { groups: vec![options.to_group()], ..Topology::default() };
    (fixture, options, topology)
}

async fn find_fix(topology: &Topology, admin: &Admin, code: &str) -> Option<String> {
    topology
        .check(admin, &[])
        .await
        .into_iter()
        .find(|finding| finding.code == code)
        .map(|finding| finding.fix)
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn an_existing_group_without_an_offset_in_an_old_queue_waits_for_an_operator() {
    const CODE: &str = "group-start-undecided";
    let (fixture, options, topology) = Box::pin(used_topic()).await;
    let Fixture { admin, master, topic, .. } = &fixture;
    let group = &topology.groups[0].name;
    admin.create_group(group, false, 16).await.unwrap();
    let gateway = Gateway::start(&fixture, EXPIRE_FIRST_MESSAGE).await;

    topology.apply(&gateway.admin).await.unwrap();
    let fix = find_fix(&topology, &gateway.admin, CODE).await.expect("the setup has chosen a start");
    let mut source = RocketMqSource::join(options, Some(&gateway.admin)).await.unwrap();
    let failure = source.failure().unwrap();
    eventually("the source's report", || async { failure.get().is_some_and(|it| it.contains(&fix)) }).await;

    let queues = fix.split_once("for q in ").unwrap().1.split_once(';').unwrap().0;
    for queue in queues.split(' ').map(|queue| queue.parse().unwrap()) {
        assert_eq!(admin.group_offset(master, group, topic, queue).await.unwrap(), None);
        admin.put_group_offset(master, group, topic, queue, 1).await.unwrap();
    }
    let _ = ack(next(&mut source).await).await;
    assert_eq!(find_fix(&topology, &gateway.admin, CODE).await, None);
    source.close().await;
    admin.delete_group(group).await.unwrap();
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_new_group_starts_at_the_end_although_its_setup_was_interrupted() {
    let (fixture, options, topology) = Box::pin(used_topic()).await;
    let admin = &fixture.admin;
    let gateway = Gateway::start(&fixture, INTERRUPT_AT_FIRST_OFFSET).await;
    topology.apply(&gateway.admin).await.unwrap_err();
    assert!(admin.group(&fixture.master, &options.group).await.unwrap().is_some());
    let fix = find_fix(&topology, admin, "group-missing").await;

    topology.apply(admin).await.unwrap();

    assert_eq!(fixture.behind(&options.group, &fixture.topic).await, 0);
    assert_eq!(fix.as_deref(), Some("run `consign topology apply`"));
    assert!(find_fix(&topology, admin, "group-as-configured").await.is_some());
    admin.delete_group(&options.group).await.unwrap();
}

#[tokio::test]
#[ignore = "needs RocketMQ"]
async fn a_source_that_reaches_only_the_proxy_receives() {
    let (fixture, options, _) = Box::pin(used_topic()).await;
    fixture.create_group(&options.group, false, &fixture.topic).await;
    let gateway = Gateway::start(&fixture, |_, _| None).await;

    let mut source = RocketMqSource::join(options, Some(&gateway.admin)).await.unwrap();

    assert!(next(&mut source).await.message.id.is_some());
}
