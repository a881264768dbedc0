//! For each code of a problem: one sentence in English and in Chinese, and the page that helps.

/// A page on which an operator can inspect or fix a problem.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HelpPage {
    Events,
    DeadLetters,
    Conflicts,
    Calls,
    Reconcile,
    Flow,
    Pauses,
    Doctor,
}

impl HelpPage {
    /// Returns the page's path, and the text of a link to it in English and in Chinese.
    pub const fn path_and_labels(self) -> (&'static str, &'static str, &'static str) {
        match self {
            Self::Events => ("events", "Open the events", "查看事件"),
            Self::DeadLetters => ("dead", "Open the dead letters", "查看死信"),
            Self::Conflicts => ("conflicts", "Open the conflicts", "查看冲突"),
            Self::Calls => ("effects", "Open the HTTP calls", "查看 HTTP 调用"),
            Self::Reconcile => ("reconcile", "Open the checks", "查看对账"),
            Self::Flow => ("flow", "Open the flow", "查看链路"),
            Self::Pauses => ("flow#pauses", "Open the pauses", "前往恢复"),
            Self::Doctor => ("doctor", "Open the diagnosis", "查看诊断"),
        }
    }
}

/// Returns the page, the English sentence and the Chinese one.
#[expect(clippy::too_many_lines, reason = "it is one table")]
pub fn summary_of(code: &str) -> Option<(HelpPage, &'static str, &'static str)> {
    use HelpPage::{Calls, Conflicts, DeadLetters, Doctor, Events, Flow, Pauses, Reconcile};

    Some(match code {
        // Events that a relay has not sent.
        "events-waiting" => (Events, "Events are waiting to be published.", "有事件在等待发布。"),
        "events-failing" => {
            (Events, "Events keep failing, and the relay retries them.", "事件发布失败，relay 正在重试。")
        }
        "way-paused" => (
            Events,
            "A circuit breaker is open, because the events of one type keep failing.",
            "某类事件持续发布失败，熔断器已打开。",
        ),
        "push-marker-locked" => (
            Events,
            "Pushes are waiting for a handler that still locks their markers.",
            "处理函数仍锁着去重记录，推送只能等待。",
        ),
        "events-without-route" => (
            Events,
            "Events are waiting, because the config has no route for them.",
            "配置中没有匹配的路由，事件无法发布。",
        ),
        "type-untaken" => (
            Events,
            "Events are waiting, because no running worker takes their type.",
            "没有运行中的 worker 处理这种事件类型，事件在等待。",
        ),
        "worker-not-running" => {
            (Events, "Events are waiting, and no worker is running.", "有事件在等待，但没有 worker 在运行。")
        }
        "destination-unavailable" => (
            Events,
            "The destination accepts no messages, and the relay keeps trying.",
            "目的地不接收消息，relay 正在重试。",
        ),
        "order-delayed" => (
            Events,
            "Events that fail or are not due hold back the later events of their aggregates.",
            "事件发送失败或尚未到期，同一聚合的后续事件在等待。",
        ),
        "events-dead" => (
            DeadLetters,
            "The relay has given up on events: requeue or discard them.",
            "relay 已放弃发布这些事件，请重新入队或丢弃。",
        ),
        "order-blocked" => (
            DeadLetters,
            "Dead letters block the later events of their aggregates.",
            "死信阻塞了同一聚合的后续事件。",
        ),
        "order-lost" => (
            Doctor,
            "Another program reads the queue too, so messages may be applied out of order.",
            "另一个程序也在读取该队列，消息可能乱序生效。",
        ),
        "relay-not-running" => {
            (Flow, "Events are waiting, and no relay publishes them.", "有事件在等待，但没有 relay 在发布。")
        }
        "relay-stalled" => {
            (Doctor, "A relay cannot claim events or record their results.", "relay 无法领取事件或记录结果。")
        }
        "outbox-unserved" => {
            (Flow, "A relay cannot serve one of its outboxes.", "relay 无法处理其中一个发件箱。")
        }
        "outbox-unread" => (
            Doctor,
            "This outbox table has waiting events, and no relay reads it.",
            "这张发件箱表中有事件在等待，但没有 relay 读取它。",
        ),
        "outbox-rows-rejected" => (
            Doctor,
            "The relay skips rows that the database does not let it update.",
            "数据库不允许更新某些行，relay 跳过了它们。",
        ),
        "outbox-rows-hidden" | "table-row-security" => {
            (Doctor, "Row security may hide rows from consign.", "行级安全策略可能使 consign 看不到某些行。")
        }
        "outbox-status-unknown" | "outbox-status-null" => (
            Doctor,
            "No relay claims some rows, because their status is not valid.",
            "某些行的状态无效，relay 不会领取它们。",
        ),
        "outbox-date-null" | "outbox-date-form" => {
            (Doctor, "Some rows have no valid due time.", "某些行没有有效的可发送时间。")
        }
        "outbox-key-type" => (
            Doctor,
            "No relay claims some rows, because their id is not valid.",
            "某些行的事件 ID 无效，relay 不会领取它们。",
        ),
        "outbox-time-zone" => (
            Doctor,
            "Producers write times in another time zone, so their events are late.",
            "生产者写入的时间属于另一个时区，事件会延迟发布。",
        ),
        "outbox-lease-far" => (
            Doctor,
            "Some events have a lease of more than a day, and are not retried until then.",
            "某些事件的租约超过一天，到期前不会重试。",
        ),
        "queue-unbound" => (
            Doctor,
            "A queue is not bound or subscribed, so it may miss events.",
            "队列没有绑定或订阅，可能收不到事件。",
        ),
        "route-diverts-events" => (
            Doctor,
            "This route takes events away from a receiver that needs them.",
            "这条路由使原来的接收方收不到某类事件。",
        ),

        // Source tables.
        "source-rows-waiting" => (
            Doctor,
            "Rows are waiting, because their destination keeps failing.",
            "目的地持续失败，表中的行在等待发布。",
        ),
        "source-pending-differs" => (
            Doctor,
            "Two relays disagree about which rows are pending.",
            "两个 relay 对哪些行待发布的配置不一致。",
        ),
        "source-marked-by-others" => (
            Doctor,
            "Another program marks the same rows, so events may be sent twice.",
            "另一个程序也在标记这些行，事件可能重复发送。",
        ),
        "source-rows-unknown" => (
            Doctor,
            "Some rows are neither pending nor sent, so no relay publishes them.",
            "某些行既非待发布也非已发送，relay 不会发布它们。",
        ),
        "source-rows-failed" => (
            Doctor,
            "Another program has marked rows as failed, so no relay publishes them.",
            "某些行被另一个程序标记为失败，relay 不会发布它们。",
        ),
        "source-value-rejected" => (
            Doctor,
            "The column rejects the value with which the relay marks rows.",
            "该列不接受 relay 用来标记行的值。",
        ),
        "source-ids-reused" => (
            Doctor,
            "The table reuses ids, so consumers may take new events for duplicates.",
            "表中的 ID 被重复使用，新事件可能被当作重复消息。",
        ),
        "source-copy-outdated" => (
            Doctor,
            "Rows have changed since their publish failed, and the retry sends the new content.",
            "某些行在发布失败后被修改，重试时会发送新内容。",
        ),
        "append-only-table" => (Doctor, "The table does not match the config.", "表结构与配置不符。"),
        "append-only-not-adopted" => (
            Doctor,
            "No row is published until you decide about the table's existing rows.",
            "请先决定如何处理表中已有的行，在此之前不会发布任何行。",
        ),
        "append-only-passed-by" => (
            Doctor,
            "The relay skips rows that it cannot read, move or delete.",
            "relay 跳过了无法读取、移动或删除的行。",
        ),
        "append-only-rows-deleted" | "append-only-deletes" => (
            Doctor,
            "Another program has deleted rows, so their events may be lost.",
            "另一个程序删除了某些行，对应的事件可能已丢失。",
        ),
        "append-only-rights" | "table-rights" => (
            Doctor,
            "The database account lacks a privilege on this table.",
            "数据库账号缺少这张表的某项权限。",
        ),
        "table-engine" => (
            Doctor,
            "The table's storage engine does not support transactions.",
            "这张表的存储引擎不支持事务。",
        ),
        "table-unlogged" => (
            Doctor,
            "The table is unlogged, so a crash empties it.",
            "这是一张 UNLOGGED 表，数据库崩溃后会被清空。",
        ),
        "table-index-invalid" => (
            Doctor,
            "An index of the table is invalid, so no query uses it.",
            "这张表的一个索引无效，查询不会使用它。",
        ),

        // Consumers.
        "messages-dead" => (
            DeadLetters,
            "The consumer has given up on messages: requeue or discard them.",
            "消费者已放弃处理这些消息，请重新入队或丢弃。",
        ),
        "queue-has-dead-letters" => (
            DeadLetters,
            "The broker has moved messages to the consumer's dead-letter queue.",
            "消息中间件把一些消息移入了死信队列。",
        ),
        "dead-letters-routed" => (
            Flow,
            "The consumer has sent dead letters to a queue of the broker.",
            "消费者把死信发到了消息中间件的队列中。",
        ),
        "other-service-failures" => (
            DeadLetters,
            "Events have failed in another service, and must be handled there.",
            "事件在另一个服务中消费失败，请前往该服务排查。",
        ),
        "conflicts-open" => (
            Conflicts,
            "A business key that was already applied has arrived with different content.",
            "已生效的业务键再次到达，但内容不同。",
        ),
        "messages-parked" => {
            (Doctor, "Messages have failed, and are parked for a retry.", "消息处理失败，已暂存并等待重试。")
        }
        "delivery-held" | "deliveries-held" => (
            Doctor,
            "Messages keep failing while no other message succeeds, and the consumer retries them.",
            "消息持续处理失败，期间也没有其他消息成功，消费者正在重试。",
        ),
        "parked-without-owner" => (
            Doctor,
            "No consumer of this config retries these parked messages.",
            "本配置中没有消费者会重试这些暂存的消息。",
        ),
        "consumer-blocked" => (
            Doctor,
            "A message keeps failing, and the rest of its group waits.",
            "一条消息持续处理失败，同组的后续消息在等待。",
        ),
        "consumer-not-running" => (
            Flow,
            "Messages are waiting, and nothing reads their queue.",
            "队列中有消息在等待，但没有消费者读取。",
        ),
        "consumer-cannot-read" => {
            (Doctor, "The consumer is running, but cannot take messages.", "消费者在运行，但无法获取消息。")
        }
        "consumer-key-position" => (
            Doctor,
            "Messages have no id, so the consumer cannot recognize their duplicates.",
            "消息没有 ID，消费者无法识别重复消息。",
        ),
        "consumer-changed" => (
            Doctor,
            "The consumer's name, key or queue has changed, which may repeat or strand messages.",
            "消费者的名称、业务键或队列已变更，消息可能重复生效或无人处理。",
        ),
        "queue-backlog" | "group-lagging" => (
            Flow,
            "The consumer is behind: check that it runs and keeps up.",
            "消息出现积压，请检查消费者是否在运行、是否处理得过来。",
        ),
        "group-records-lost" => (
            Doctor,
            "The group's offset is outside its partition, so records may be lost.",
            "消费组的位点超出了分区范围，消息可能已丢失。",
        ),
        "queue-missing" => (
            Doctor,
            "The consumer's queue does not exist, or is not visible to this account.",
            "消费者的队列不存在，或当前账号无权查看。",
        ),
        "outbox-purge-failing" => (
            Doctor,
            "The purge of sent events keeps failing, so the outbox grows.",
            "已发送事件的清理持续失败，outbox 表会不断增长。",
        ),
        "marker-purge-failing" => (
            Doctor,
            "The purge of old markers keeps failing, so their table grows.",
            "过期去重记录的清理持续失败，该表会不断增长。",
        ),
        "markers-not-purged" => (
            Doctor,
            "No purge covers the markers of some consumers, so their table grows.",
            "部分消费者的去重记录不在清理范围内，该表会不断增长。",
        ),
        "purge-cutoff-future" => (
            Doctor,
            "The cut-off of a marker purge is in the future, so new events become dead letters.",
            "去重记录的清理截止时间在未来，新事件会变成死信。",
        ),

        // HTTP calls and transactional messages.
        "effect-doubled" => (
            Calls,
            "The provider has executed calls twice: undo the duplicates there.",
            "服务商重复执行了调用，请到服务商处撤销多出的一次。",
        ),
        "calls-in-doubt" => (
            Calls,
            "Calls may have been executed, but no response confirms them.",
            "调用结果存疑：可能已执行，但没有收到响应。",
        ),
        "transactions-late" | "transactions-unconfirmed" => (
            Doctor,
            "The messages of committed transactions have not been found in their topic.",
            "事务已提交，但在主题中没有找到对应的消息。",
        ),

        // Verification and reconciliation.
        "events-not-applied" => (
            Reconcile,
            "Events were sent, but the consumer has not applied them.",
            "事件已发送，但没有在消费者处生效。",
        ),
        "events-gone" => (
            Reconcile,
            "Events have left the queue, and are not applied. They may be lost.",
            "事件已离开队列，但没有生效，可能已丢失。",
        ),
        "events-unverified" => (
            Reconcile,
            "Some events cannot be verified, so a loss would go unnoticed.",
            "部分事件未核验，即使丢失也不会被发现。",
        ),
        "check-discrepancies" => (
            Reconcile,
            "The last check has found discrepancies. Run it again after their repair.",
            "上次对账发现了差异，修复后请重新对账。",
        ),
        "check-failed" => (Reconcile, "The last run of this check has failed.", "最近一次对账未能完成。"),

        // Processes and databases.
        "paused" => (Pauses, "An operator has paused it.", "已被操作员暂停。"),
        "process-unready" => (Flow, "The process is not ready.", "进程未就绪。"),
        "server-read-only" => (
            Doctor,
            "The database is read-only, so relays and consumers cannot work.",
            "数据库处于只读状态，relay 和消费者无法工作。",
        ),
        "lookup-failed" => (
            Doctor,
            "Some numbers cannot be read, so there may be further problems.",
            "部分数据无法读取，可能还有未显示的问题。",
        ),
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::path::Path;

    use super::*;

    /// The files and folders below `crates` whose problems and findings reach the list of `consign status`.
    const SOURCES: [&str; 15] = [
        "config/src/parts/store/transactions.rs",
        "core/src/problem.rs",
        "operations/src/changes",
        "operations/src/changes.rs",
        "operations/src/problems",
        "operations/src/problems.rs",
        "operations/src/schema_layout.rs",
        "operations/src/status",
        "operations/src/status.rs",
        "store/src/driver/postgres/sql/check_table.sql",
        "store/src/findings/unclaimable.rs",
        "store/src/inbox/cutoff.rs",
        "store/src/outbox/source/checks.rs",
        "store/src/outbox/source/checks/deletes.rs",
        "store/src/outbox/source/checks/marker.rs",
    ];
    /// The codes in those sources that only `doctor` shows.
    const NO_PROBLEMS: [&str; 7] = [
        "append-only",
        "append-only-counters",
        "outbox-due-far",
        "retry-table-narrow",
        "source-index-missing",
        "source-rows-unchecked",
        "transactions-unreadable",
    ];

    /// Returns the quoted words with a hyphen. Codes are plain strings, so no type can list them.
    fn codes_in(path: &Path) -> BTreeSet<String> {
        if path.is_dir() {
            return path.read_dir().unwrap().flat_map(|entry| codes_in(&entry.unwrap().path())).collect();
        }
        let source = std::fs::read_to_string(path).unwrap();
        let shipped = source.split("#[cfg(test)]").next().unwrap();
        let is_word = |word: &str| !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_lowercase());
        let quoted = shipped.split(['"', '\'']);
        quoted.filter(|text| text.contains('-') && text.split('-').all(is_word)).map(str::to_owned).collect()
    }

    #[test]
    fn every_problem_has_a_short_sentence_in_both_languages() {
        let crates = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
        let mut codes: BTreeSet<String> =
            SOURCES.iter().flat_map(|path| codes_in(&crates.join(path))).collect();
        assert!(codes.contains("messages-dead") && codes.contains("relay-stalled"), "{codes:?}");
        codes.extend(["paused", "table-engine"].map(str::to_owned));

        for code in codes.iter().filter(|code| !NO_PROBLEMS.contains(&code.as_str())) {
            let (_, english, chinese) =
                summary_of(code).unwrap_or_else(|| panic!("add the problem {code} to `summary_of`"));

            assert!(english.is_ascii() && english.ends_with('.') && english.len() <= 90, "{english}");
            assert!(chinese.ends_with('。') && chinese.chars().count() <= 40, "{chinese}");
        }
    }
}
