//! The overview's list of what is wrong, each with its cause and a link to the affected records.

use std::collections::{BTreeMap, BTreeSet};

use consign::metrics::Metric;
use consign::metrics::catalog::{
    ACCEPTING, APPEND_ONLY_ROWS, BLOCKED_AGGREGATES, CONSUMER_PAUSED, DEAD_QUEUE_MESSAGES,
    DESTINATION_PAUSED, DISCREPANCIES, EFFECTS_OPEN, EVENTS, FAILING_EVENTS, FREE_PARTITIONS, INBOX_OPEN,
    OLDEST_PENDING, OTHER_QUEUE_MESSAGES, PUBLISHES, QUEUE_CONSUMERS, QUEUE_MESSAGES, QUEUE_PARTITIONS,
    UNROUTED_EVENTS,
};
use consign_config::internal::MANY_OUTBOXES;
use consign_operations::dead::dead_letter_queues;
use consign_operations::output::printable;
use maud::{Markup, html};

use super::overview::WORST_SHOWN;
use super::parts::Level::{self, Bad, Warning};
use super::parts::{format_duration, format_number};
use super::visit::Visit;
use crate::board::Figures;

/// Age in seconds from which an event is late, as in the alert `EventsLate`.
const LATE: f64 = 60.0;

/// The backlog from which an external consumer raises an alert. consign sees no other sign of its progress.
const BACKLOG: f64 = 100.0;

/// A metric, the label values that its series must start with (`*` matches any), and a function that judges the
/// value. The function returns the number to append to the headline, or `None` if there is no problem.
type Test = (Metric, &'static [&'static str], fn(f64) -> Option<String>);
/// The alert's page, and the query parameter that takes the series' first label.
type Link = (&'static str, Option<&'static str>);
/// One kind of alert. The arrays are `[headline, usual cause]` in English and in Chinese. The usual cause is
/// shown if no error text is known.
type Rule = (Level, Test, Link, [&'static str; 2], [&'static str; 2]);

/// Links to the NEW events of an outbox.
const WAITING: Link = ("events", Some("outbox"));
/// Links to the NEW events of a destination.
const FAILING: Link = ("events", Some("destination"));

#[rustfmt::skip]
const RULES: [Rule; 24] = [
    (Bad, (OLDEST_PENDING, &[], if_late), WAITING, ["the oldest event has waited for ", "No relay is running, or the relays cannot keep up."], ["最早的事件已等待 ", "没有 relay 在运行，或 relay 处理不过来。"]),
    (Bad, (ACCEPTING, &[], if_zero), FAILING, ["the destination is not accepting messages", "A relay is not connected to it, or has opened its circuit breaker."], ["目的地不接收消息", "relay 未连接，或熔断器已打开。"]),
    (Bad, (FAILING_EVENTS, &[], if_positive), FAILING, ["failing events: ", "Their last publish attempt failed."], ["发送失败的事件：", "最近一次发送失败。"]),
    (Bad, (UNROUTED_EVENTS, &[], if_positive), WAITING, ["events without a route: ", "No [[route]] matches their type."], ["没有路由的事件：", "没有匹配其类型的 [[route]]。"]),
    (Bad, (APPEND_ONLY_ROWS, &["*", "not_adopted"], if_positive), ("doctor", None), ["rows that wait for a choice: ", "They may already be published. Run consign adopt."], ["等待选择的行：", "它们可能已经发布过。请运行 consign adopt。"]),
    (Bad, (APPEND_ONLY_ROWS, &["*", "passed_by"], if_positive), ("doctor", None), ["rows that the relay skips: ", "They cannot be read, moved or deleted."], ["被 relay 跳过的行：", "无法读取、移动或删除这些行。"]),
    (Bad, (APPEND_ONLY_ROWS, &["*", "deleted_by_others"], if_positive), ("doctor", None), ["rows deleted by another program: ", "Their events may be lost."], ["被其他程序删除的行：", "对应的事件可能已丢失。"]),
    (Bad, (QUEUE_CONSUMERS, &[], if_zero), ("flow", None), ["no consumer is connected to its queue", "The consumer is not running, or cannot reach the broker."], ["队列没有消费者", "消费者未运行，或无法连接中间件。"]),
    (Bad, (FREE_PARTITIONS, &[], if_positive), ("flow", None), ["partitions without a relay: ", "Their events wait until a running relay takes them over."], ["没有 relay 的分区：", "其中的事件要等到有 relay 接管。"]),
    (Bad, (BLOCKED_AGGREGATES, &[], if_positive), ("flow", None), ["aggregates blocked by a dead event: ", "Their later events wait until you requeue or discard the dead event."], ["被死信阻塞的聚合：", "重新入队或丢弃该死信后，后续事件才会发送。"]),
    (Warning, (PUBLISHES, &["*", "*", "unroutable"], if_positive), WAITING, ["unroutable events per second: ", "The broker has no queue for their route key."], ["每秒无法路由的事件：", "中间件中没有队列绑定其路由键。"]),
    (Warning, (EVENTS, &["*", "dead"], if_positive), ("dead", None), ["dead events: ", "A relay could not publish them, and has stopped retrying."], ["已放弃的事件：", "relay 发送失败，已停止重试。"]),
    (Warning, (INBOX_OPEN, &["*", "dead"], if_positive), ("dead", None), ["dead letters: ", "The consumer could not apply them, and has stopped retrying."], ["死信：", "消费者处理失败，已停止重试。"]),
    (Warning, (INBOX_OPEN, &["*", "conflict"], if_positive), ("conflicts", None), ["conflicts: ", "A business key that was already applied arrived again with different content."], ["冲突：", "已处理过的业务键再次到达，但内容不同。"]),
    (Warning, (INBOX_OPEN, &["*", "parked"], if_positive), ("doctor", None), ["messages waiting for a retry: ", "They failed, or arrived before an earlier version."], ["等待重试的投递：", "处理失败，或先于更早的版本到达。"]),
    (Warning, (DISCREPANCIES, &[], if_positive), ("reconcile", Some("check")), ["discrepancies: ", "The last run of this check found missing, extra or different records."], ["对账差异：", "最近一次对账发现缺失、多余或不一致的记录。"]),
    (Bad, (EFFECTS_OPEN, &["*", "doubled"], if_positive), ("effects", None), ["HTTP calls executed twice: ", "The provider reported two results for one event."], ["重复执行的 HTTP 调用：", "服务商对同一事件返回了两个结果。"]),
    (Warning, (EFFECTS_OPEN, &["*", "doubtful"], if_positive), ("effects", None), ["HTTP calls in doubt: ", "The request may have been executed, but no response confirms it."], ["结果存疑的 HTTP 调用：", "请求可能已执行，但没有响应可以确认。"]),
    (Bad, (QUEUE_PARTITIONS, &["*", "lost"], if_positive), ("doctor", None), ["partitions with lost records: ", "Kafka deleted records before the consumer read them."], ["丢失记录的分区：", "记录在被消费之前已被 Kafka 删除。"]),
    (Warning, (QUEUE_PARTITIONS, &["*", "late"], if_positive), ("flow", None), ["partitions that are stuck or lagging: ", "The consumer is not running, or cannot keep up."], ["停滞或严重滞后的分区：", "消费者未运行，或处理不过来。"]),
    (Warning, (DESTINATION_PAUSED, &[], if_paused), ("flow", None), ["paused for ", "An operator has paused this destination."], ["已暂停 ", "操作员暂停了此目的地。"]),
    (Warning, (CONSUMER_PAUSED, &[], if_paused), ("flow", None), ["paused for ", "An operator has paused this consumer."], ["已暂停 ", "操作员暂停了此消费者。"]),
    (Warning, (DEAD_QUEUE_MESSAGES, &[], if_positive), ("dead", None), ["dead letters in its dead-letter queue: ", "They were rejected, have expired, or were redelivered too often."], ["死信队列中的消息：", "这些消息被拒绝、已过期，或重新投递的次数过多。"]),
    (Warning, (QUEUE_MESSAGES, &[], if_backlog), ("flow", None), ["messages waiting in its queue: ", "Your service is not running, cannot keep up, or keeps failing on one message."], ["队列中等待的消息：", "你的服务未运行、处理不过来，或在同一条消息上反复失败。"]),
];

fn if_paused(age: f64) -> Option<String> {
    (age > 0.0).then(|| format_duration(age))
}

fn if_late(age: f64) -> Option<String> {
    (age > LATE).then(|| format_duration(age))
}

fn if_backlog(messages: f64) -> Option<String> {
    (messages >= BACKLOG).then(|| format_number(messages))
}

/// The headlines of these alerts have no number, so the text is empty.
fn if_zero(number: f64) -> Option<String> {
    (number < 1.0).then(String::new)
}

fn if_positive(number: f64) -> Option<String> {
    (number > 0.0).then(|| format_number(number.ceil()))
}

fn is_external(visit: &Visit<'_>, consumer: &str) -> bool {
    visit.config.consumers.iter().any(|it| it.is_external() && it.consumer.name() == consumer)
}

fn and_more(visit: &Visit<'_>, count: usize) -> String {
    visit.say(format!("and {count} more with the same problem"), format!("另有 {count} 项存在相同问题"))
}

/// Returns a warning if a pause may have no effect on this consumer.
pub fn external_pause(visit: &Visit<'_>, consumer: &str) -> Option<&'static str> {
    is_external(visit, consumer).then(|| {
        visit.say(
            "It has external = true, so a pause stops it only if your service uses consign's Rust library.",
            "它设置了 external = true，因此只有当你的服务使用 consign 的 Rust 库时，暂停才会生效。",
        )
    })
}

/// Returns the current problems, most severe first.
pub fn render_alerts(visit: &Visit<'_>, figures: &Figures) -> Vec<Markup> {
    let mut alerts = Vec::new();
    // The page's script refreshes an alert's texts by its `id`.
    let mut raise = |level: Level, id: String, link: String, line: String, cause: &str| {
        let content = html! {
            a href=(link) { (visit.live_value(id.as_str(), printable(&line))) }
            span.cause.quiet { (visit.live_value(id + " cause", printable(cause))) }
        };
        alerts.push((level, level.notice(content)));
    };
    // Each rule raises one alert per outbox, destination, consumer or check, which is the series' first label.
    for (rule, (level, (metric, labels, judge), (page, field), english, chinese)) in
        RULES.into_iter().enumerate()
    {
        let mut sums: BTreeMap<&str, f64> = BTreeMap::new();
        figures
            .list_series(metric, labels)
            .for_each(|(name, number)| *sums.entry(name).or_default() += number);
        // A paused consumer has disconnected on purpose.
        sums.retain(|name, _| {
            metric != QUEUE_CONSUMERS || figures.sum(CONSUMER_PAUSED, &[name]) <= Some(0.0)
        });
        // A backlog is an alert only for an external consumer.
        sums.retain(|name, _| metric != QUEUE_MESSAGES || is_external(visit, name));
        let mut raised: Vec<_> =
            sums.into_iter().filter_map(|(name, sum)| Some((name, sum, judge(sum)?))).collect();
        let [headline, usual] = visit.say(english, chinese);
        let mut hidden = 0;
        if raised.len() > MANY_OUTBOXES {
            raised.sort_by(|(_, one, _), (_, other, _)| other.total_cmp(one));
            hidden = raised.split_off(WORST_SHOWN).len();
        }
        for (name, _, number) in raised {
            let usual = external_pause(visit, name).filter(|_| metric == CONSUMER_PAUSED).unwrap_or(usual);
            let own: Vec<&str> = std::iter::once(name).chain(labels.iter().skip(1).copied()).collect();
            // An open circuit has no error of its own; the failures that opened it have.
            let failure = || figures.find_error_text(FAILING_EVENTS, &own).filter(|_| metric == ACCEPTING);
            let cause =
                figures.find_error_text(metric, &own).or_else(failure).filter(|cause| !cause.is_empty());
            let status = (page == "events").then_some(("status", "NEW"));
            let fields: Vec<_> = status.into_iter().chain(field.zip(Some(name))).collect();
            let link = visit.link(page, &fields);
            let line = format!("{name} · {headline}{number}");
            raise(level, format!("need {rule} {name}"), link, line, cause.as_deref().unwrap_or(usual));
        }
        if hidden > 0 {
            raise(level, format!("need {rule}"), visit.link("doctor", &[]), and_more(visit, hidden), usual);
        }
    }
    // One alert per non-empty queue to which consumers route their dead letters, naming these consumers.
    let mut senders: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for consumer in &visit.config.consumers {
        for (queue, route) in
            dead_letter_queues(visit.config, consumer).into_iter().zip(consumer.dead_letter.iter().cycle())
        {
            senders.entry((route.destination.as_str(), queue)).or_default().push(consumer.consumer.name());
        }
    }
    for ((broker, queue), senders) in senders {
        let Some(count) = figures.sum(OTHER_QUEUE_MESSAGES, &[broker, &queue]).and_then(if_positive) else {
            continue;
        };
        let line = visit.say(
            format!("dead letters in queue {queue}: {count}"),
            format!("队列 {queue} 中的死信：{count}"),
        );
        let cause = visit.say(
            "These messages are at the broker, not in the database. The header consign-dead-reason has the error.",
            "这些消息在中间件里，不在数据库中。错误见消息头 consign-dead-reason。",
        );
        let line = format!("{} · {line}", senders.join(", "));
        raise(Warning, format!("queue {broker} {queue}"), visit.link("flow", &[]), line, cause);
    }
    // One alert per process that is not ready.
    for process in visit.site.dashboard.board.processes().iter().filter(|process| !process.unready.is_empty())
    {
        let name = format!("{} {}", process.command, process.name);
        let line = format!("{name} · {}", visit.say("not ready", "未就绪"));
        raise(Bad, format!("unready {name}"), visit.link("flow", &[]), line, &process.unready.join("; "));
    }
    // One alert per outbox that a ready process cannot serve.
    let processes = visit.site.dashboard.board.processes();
    let unserved: BTreeSet<&String> = processes.iter().flat_map(|process| &process.unserved).collect();
    let cause = visit
        .say("Its events wait. The other outboxes are not affected.", "其事件将等待，其他发件箱不受影响。");
    for line in unserved.iter().take(WORST_SHOWN) {
        raise(Bad, format!("unserved {line}"), visit.link("doctor", &[]), (*line).clone(), cause);
    }
    if let hidden @ 1.. = unserved.len().saturating_sub(WORST_SHOWN) {
        raise(Bad, "unserved".into(), visit.link("doctor", &[]), and_more(visit, hidden), cause);
    }
    // The rules above cannot judge a number that could not be read.
    let failed_polls = crate::lock(&visit.site.dashboard.failed_polls).clone();
    for (place, failure) in
        failed_polls.into_iter().filter_map(|(place, it)| Some((place, it?))).take(WORST_SHOWN)
    {
        let line = format!("{place} · {}", visit.say("some numbers cannot be read", "部分数据无法读取"));
        raise(Warning, format!("unread {place}"), visit.link("doctor", &[]), line, &failure);
    }
    alerts.sort_by_key(|(level, _)| *level);
    alerts.into_iter().map(|(_, alert)| alert).collect()
}
