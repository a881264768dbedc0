//! The Flow page: the state of processes, destinations, queues and pauses, and in ordered mode of partitions and
//! blocked aggregates.
//!
//! Pauses and partitions are read from the database. The other numbers are [`Figures`], the combined metrics of all
//! processes, selected by their label values. A *direct consumer* has no queue: the relay pushes events straight to
//! its handler.

use consign::metrics::catalog::{
    ACCEPTING, DESTINATION_PAUSED, EVENTS, FAILING_EVENTS, INBOX_OPEN, OTHER_QUEUE_MESSAGES, QUEUE_CONSUMERS,
    QUEUE_MESSAGES,
};
use consign_config::{MANY_OUTBOXES, OutboxConfig};
use consign_core::declared::Handling;
use consign_core::relay::Order;
use consign_core::route::DestinationName;
use consign_operations::pause::Pausable;
use maud::{Markup, html};

use super::parts::{Level, equivalent_command, format_number, prose, table, tabs, text};
use super::visit::{PageError, PageResult, Visit};
use super::{act, following, frame};
use crate::board::Figures;
use crate::sampler;

pub async fn show(visit: &Visit<'_>) -> PageResult {
    let config = visit.config;
    let pauses = act::read_pauses(visit).await;
    let partition_tables = render_ordered_outboxes(visit).await;
    let board = &visit.site.dashboard.board;
    let figures = board.figures();
    let unknown = visit.say("unknown", "未知");
    let metric_cell = |metric, labels: &[&str]| {
        text(figures.sum(metric, labels).map(format_number).as_deref().unwrap_or(unknown))
    };

    let processes = board.processes().into_iter().map(|process| {
        let state = match process.unready.join("; ").as_str() {
            "" => Level::Good.mark(visit.say("ready", "就绪")),
            unready => Level::Bad.mark(text(unready)),
        };
        [text(process.name.as_str()), text(process.command.as_str()), text(process.version.as_str()), state]
    });

    // The processes report the end of a pause a few seconds late.
    let is_resuming = |name: &str| {
        figures.sum(DESTINATION_PAUSED, &[name]) > Some(0.0)
            && matches!(&pauses, Ok(Some(all)) if !all.iter().any(|it| it.is(Pausable::Destination, name)))
    };
    let is_changing = act::new_pauses(&pauses).next().is_some()
        || config.destinations.keys().any(|name| is_resuming(name.as_str()));

    let destinations = config.destinations.keys().map(|name| {
        let failing = figures.sum(FAILING_EVENTS, &[name.as_str()]).unwrap_or_default();
        let state = match figures.sum(ACCEPTING, &[name.as_str()]) {
            _ if act::new_pauses(&pauses).any(|it| it.is(Pausable::Destination, name.as_str())) => act::render_pausing(visit),
            _ if is_resuming(name.as_str()) => Level::Warning.mark(visit.say("resuming", "正在恢复")),
            _ if figures.sum(DESTINATION_PAUSED, &[name.as_str()]) > Some(0.0) => Level::Warning.mark(visit.say("paused", "已暂停")),
            _ if failing > 0.0 => Level::Bad.mark(html! {
                a href=(visit.link("events", &[("status", "NEW"), ("destination", name.as_str())])) { (visit.say("failing events: ", "发送失败的事件：")) (format_number(failing)) }
            }),
            Some(1.0..) => Level::Good.mark(visit.say("accepting messages", "正在接收")),
            Some(_) => Level::Bad.mark(visit.say("not accepting messages", "不接收")),
            None => {
                Level::Warning.mark(visit.say("unknown: no relay reports its state", "未知：没有 relay 报告其状态"))
            }
        };
        [text(name.as_str()), state]
    });

    let queues = config.consumers.iter().map(|consumer| {
        let name = consumer.consumer.name();
        [
            text(name),
            text(consumer.queue.as_str()),
            text(consumer.consumer.handling().to_string().as_str()),
            metric_cell(QUEUE_MESSAGES, &[name]),
            metric_cell(QUEUE_CONSUMERS, &[name]),
            render_retries(visit, &figures, name, config.own_destination(name)),
        ]
    });
    let queues = queues.chain(config.direct_consumers().map(|(name, destination)| {
        [
            text(name),
            text("–"),
            text(Handling::Push(destination.clone()).to_string().as_str()),
            text(format_direct_backlog(visit, &figures).as_deref().unwrap_or(unknown)),
            text("–"),
            render_retries(visit, &figures, name, Some(destination)),
        ]
    }));

    let content = html! {
        (table(visit.say(["Process", "Command", "Version", "State"], ["进程", "命令", "版本", "状态"]), processes))
        p.quiet { (visit.say("Processes are listed when their config has [dashboard].", "只列出配置中含有 [dashboard] 的进程。")) }
        @if let Some(why) = board.exchange_error() {
            (Level::Warning.notice(html! { (visit.say("Cannot list other processes: ", "无法得知其他进程：")) (prose(why.as_str())) }))
        }
        (table(visit.say(["Destination", "State"], ["目的地", "状态"]), destinations))
        (table(visit.say(["Consumer", "Queue", "Handling", "Messages", "Connected consumers", "Waiting for retry"], ["消费者", "队列", "处理方式", "消息数", "连接数", "暂存"]), queues))
        (render_other_queues(visit, &figures))
        (act::render_pauses(visit, &pauses))
        @for tables in partition_tables { (tables) }
        (equivalent_command(visit, &["status"]))
        @if is_changing { (following::render_reload(visit, "flow", "pauses")) }
    };
    Ok(frame::page(visit, visit.say("Flow", "链路"), &content))
}

/// Renders the number of a consumer's parked messages and failing pushes. `pushes_to` is its own destination, if any.
fn render_retries(
    visit: &Visit<'_>,
    figures: &Figures,
    consumer: &str,
    pushes_to: Option<&DestinationName>,
) -> Markup {
    let parked = figures.sum(INBOX_OPEN, &[consumer, "parked"]);
    let pushes = pushes_to.and_then(|name| figures.sum(FAILING_EVENTS, &[name.as_str()]));
    let total = parked.into_iter().chain(pushes).reduce(|sum, number| sum + number);
    let number = text(total.map(format_number).as_deref().unwrap_or(visit.say("unknown", "未知")));
    if pushes > Some(0.0) {
        html! { a href=(visit.link("events", &[("status", "NEW"), ("destination", consumer)])) { (number) } }
    } else {
        number
    }
}

/// Formats the backlog of a consumer without a queue. Waiting events are not counted by destination, so this is a dash
/// if the config has several.
pub fn format_direct_backlog(visit: &Visit<'_>, figures: &Figures) -> Option<String> {
    if visit.config.destinations.len() > 1 {
        return Some("–".into());
    }
    figures.sum(EVENTS, &["*", "new"]).map(format_number)
}

/// Renders the depth of dead-letter queues and of queues that other services read.
pub fn render_other_queues(visit: &Visit<'_>, figures: &Figures) -> Markup {
    let rows = visit.config.destinations.keys().flat_map(|name| {
        sampler::list_other_queues(visit.config, name).into_iter().map(move |queue| {
            let depth = figures.sum(OTHER_QUEUE_MESSAGES, &[name.as_str(), &queue]);
            let depth = depth.map_or_else(|| visit.say("unknown", "未知").into(), format_number);
            [
                text(queue.as_str()),
                text(name.as_str()),
                visit.live_value(format!("depth {name} {queue}"), depth),
            ]
        })
    });
    table(visit.say(["Other queue", "Broker", "Messages"], ["其他队列", "消息中间件", "消息数"]), rows)
}

/// In ordered mode, renders the partitions of each outbox. Of many outboxes, renders tabs and only the chosen one.
async fn render_ordered_outboxes(visit: &Visit<'_>) -> Vec<Markup> {
    let config = visit.config;
    let mut partition_tables = Vec::new();
    if config.relay.settings.order != Order::Pipelined {
        let mut shown = &config.outboxes[..];
        if shown.len() > MANY_OUTBOXES
            && let Ok(chosen) = visit.outbox()
        {
            let link = |name| visit.link("flow", &[("outbox", name)]);
            partition_tables
                .push(tabs(shown.iter().map(|it| (&*it.name, link(&it.name), it.name == chosen.name))));
            shown = std::slice::from_ref(chosen);
        }
        for outbox in shown {
            partition_tables.push(
                render_partitions(visit, outbox)
                    .await
                    .unwrap_or_else(|failure| Level::Bad.notice(prose(failure.text.as_str()))),
            );
        }
    }
    partition_tables
}

/// Renders how the relays of an ordered outbox share its partitions, and the aggregates that a DEAD event blocks.
async fn render_partitions(visit: &Visit<'_>, outbox: &OutboxConfig) -> Result<Markup, PageError> {
    let status =
        visit.store(Some(outbox)).await?.order_status(visit.config, outbox).await?.unwrap_or_default();
    let shares = status.relays.iter().map(|share| [text(share.relay.as_str()), html! { (share.partitions) }]);
    let unassigned =
        (status.free > 0).then(|| [Level::Bad.mark(visit.say("unassigned", "无")), html! { (status.free) }]);
    let blocked = status.blocked.iter().map(|blocked| {
        let id = blocked.aggregate_id.as_str();
        [
            html! { a href=(visit.link("search", &[("q", id)])) { (text(id)) } },
            html! { (blocked.dead) },
            html! { (blocked.waiting) },
        ]
    });
    Ok(html! {
        h2 { (outbox.name) }
        (table(visit.say(["Relay", "Partitions"], ["relay", "分区数"]), shares.chain(unassigned)))
        (table(visit.say(["Blocked aggregate", "Dead", "Waiting"], ["被阻塞的聚合", "死信", "等待中"]), blocked))
    })
}
