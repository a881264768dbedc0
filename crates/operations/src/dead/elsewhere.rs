//! Describes where the dead letters are that `consign dead list` cannot show, because they are at a broker. That
//! applies to external consumers, and to consumers with a `dead_letter` route.

use consign_config::{Config, ConsumerConfig, DestinationConfig, Reads};
use consign_core::route::Route;

use crate::dead_topic::DeadTopic;
use crate::external::DeadQueue;
use crate::reach;

/// Returns a note for each such consumer, or only for `consumer` if it is given.
pub fn notes(config: &Config, consumer: Option<&str>) -> Vec<String> {
    let mut notes = Vec::new();
    for declared in
        config.consumers.iter().filter(|it| consumer.is_none_or(|wanted| wanted == it.consumer.name()))
    {
        let name = declared.consumer.name();
        if let Some(queue) = DeadQueue::of(config, declared).filter(|_| declared.is_external()) {
            notes.push(format!(
                "dead letters of consumer {name:?} are in queue {:?}, and only `{}` moves them back",
                queue.name,
                queue.requeue_command()
            ));
        } else if let Some(topic) = DeadTopic::of(config, declared) {
            notes.push(format!(
                "dead letters of consumer {name:?} are not in this list: they are in topic {:?}, and `consign status` \
                 counts them",
                topic.name
            ));
        } else if declared.is_external() {
            notes.push(format!(
                "dead letters of consumer {name:?} are not in this list: it has external = true, and the config shows \
                 no dead-letter queue for {:?}",
                declared.queue
            ));
        }

        let Some(route) = &declared.dead_letter else { continue };
        notes.push(format!(
            "dead letters of consumer {name:?} are not in this list: they go to destination {:?} under the key {:?}, {}",
            route.destination.as_str(),
            route.key,
            describe_queues(config, route)
        ));
    }
    notes
}

/// Returns the queues that hold the consumer's dead letters. On its source, a queue that receives every key also
/// holds ordinary messages, and is left out.
pub fn dead_letter_queues(config: &Config, consumer: &ConsumerConfig) -> Vec<String> {
    let Some(route) = &consumer.dead_letter else { return Vec::new() };
    // A queue that receives even this meaningless key is bound to every key.
    let mut unrelated = route.clone();
    unrelated.key = "\0".into();
    let catch_all = reach::queues(config, &unrelated, "");
    let mut queues = reach::queues(config, route, "");
    queues.retain(|queue| route.destination != consumer.source || !catch_all.contains(queue));
    queues
}

/// Describes the queues that a route leads to, according to the config.
fn describe_queues(config: &Config, route: &Route) -> String {
    if let Some(cluster) =
        config.destinations.get(&route.destination).filter(|it| it.reads() == Reads::Groups)
    {
        return describe_topic(cluster, &route.key);
    }
    match reach::queues(config, route, "").as_slice() {
        [] => "and the config binds no queue to that key: check the broker".into(),
        [queue] => format!("which is queue {queue:?}"),
        queues => format!(
            "which is queues {}",
            queues.iter().map(|queue| format!("{queue:?}")).collect::<Vec<_>>().join(", ")
        ),
    }
}

/// Describes a topic by the consumer groups that read it.
fn describe_topic(cluster: &DestinationConfig, topic: &str) -> String {
    let readers = cluster.queue_names().into_iter().filter(|group| cluster.topic_of(group) == Some(topic));
    let readers: Vec<String> = readers.map(|group| format!("{group:?}")).collect();
    if readers.is_empty() {
        "which is a topic that no group of the config reads".into()
    } else {
        format!("which is a topic read by {}", readers.join(", "))
    }
}
