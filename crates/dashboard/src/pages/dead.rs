//! Dead letters grouped by failure reason, with forms to dry-run, requeue and discard them.
//!
//! A [`Letter`] is either a DEAD event in an outbox, or a *dead delivery*: a message that a consumer has given up
//! on, which is stored in the inbox. [`list`] shows both kinds, [`show_delivery`] one delivery, and [`act`] handles
//! the forms. Dead letters in a queue of the broker are only counted.

use std::collections::BTreeMap;

use consign::metrics::catalog::{DEAD_QUEUE_MESSAGES, OTHER_QUEUE_MESSAGES};
use consign_config::parts::missing_schema;
use consign_config::parts::store::for_each_outbox;
use consign_config::{Config, ConsumerConfig, OutboxConfig};
use consign_core::failure::FailureReason;
use consign_core::ports::StoreError;
use consign_core::route::DestinationName;
use consign_operations::dead::{Letter, LetterId, Verb, dead_letter_queues, find, notes_on_queues};
use consign_operations::dead_topic::DeadTopic;
use consign_operations::dry_run::{Outcome, try_message};
use consign_operations::external::DeadQueue;
use consign_operations::lookup_errors::of_half;
use consign_store::criteria::{Count, FoundEvent, Page, Position};
use consign_store::operators::local_time::LocalTimes;
use hyper::StatusCode;
use maud::{Markup, html};

use super::other_services::{RecordList, render_scope};
use super::parts::{
    LONG, Level, actions_with_draft, date, equivalent_command, event_link, format_number, letter_link,
    local_date, prose, search_link, table, text,
};
use super::selection::{self, form_value};
use super::visit::{PageError, PageResult, Visit};
use super::{events, filter, frame, payload, task};

/// Maximum number of dead letters per page from each outbox and from the consumers, oldest first.
const SHOWN: u32 = 500;
/// Number of dead letters shown of a long group until it is expanded.
const PREVIEWED: usize = 3;

pub async fn list(visit: &Visit<'_>) -> PageResult {
    render_list(visit, &html! {}, &[]).await
}

/// Renders the DEAD events of all outboxes and the dead deliveries of all consumers, grouped by cause. Only the
/// dead letters that the user has `selected` are ticked.
async fn render_list(visit: &Visit<'_>, notice_on_top: &Markup, selected: &[LetterId]) -> PageResult {
    let config = visit.config;
    let fields = filter::active_fields(visit);
    // Each letter comes with the time to show: an event's due time, or when a delivery was last seen.
    let mut letters = Vec::new();
    let mut next_page_links = Vec::new();
    let notes = notes_on_queues(config, None);
    let mut failures = Vec::new();

    // The first page reads every table, and a later page continues in one: in an outbox from `position`, or in
    // the dead deliveries from the id `after`.
    let position = filter::read_position(visit)?;
    let after = visit.field("after").and_then(|id| id.parse().ok());
    let link = |more: &[(&str, &str)]| visit.link("dead", &[&*fields, more].concat());

    let reads_outbox = |name: &str| visit.field("outbox").is_none_or(|only| only == name) && after.is_none();
    let outboxes = config.outboxes.iter().filter(|outbox| reads_outbox(&outbox.name)).collect();
    for (outbox, page) in read_outboxes(visit, outboxes, position.as_ref(), &mut failures).await? {
        let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
        let times = events::read_due_times(&store, &page.items, page.next.as_ref()).await;
        next_page_links.extend(page.next.map(|next| {
            let link = link(&[("outbox", &outbox.name), ("due", &next.due_at), ("id", &next.event_id)]);
            filter::next(visit, &link, page.is_cut.then(|| local_date(&times, &*next.due_at)))
        }));
        letters.extend(page.items.into_iter().map(|FoundEvent { event, due_at, .. }| {
            let id = LetterId::of_event(config, outbox, &event.event_id);
            (Letter::Event { id, outbox: outbox.name.clone(), event }, due_at.map(|due| times.printed(&due)))
        }));
    }

    if position.is_none() {
        let criteria = filter::read_criteria(visit, None, "DEAD").await?;
        let inbox = visit.store(None).await?.inbox(config)?;
        let page = note_missing_table(
            config.has_inbox(),
            inbox.find_dead(&criteria, after.unwrap_or(0), SHOWN).await,
            &mut failures,
        )?;
        next_page_links.extend(page.next.map(|next| {
            let reached = page.is_cut.then(|| letter_link(visit, &LetterId::Delivery(next)));
            filter::next(visit, &link(&[("after", &next.to_string())]), reached)
        }));
        let times = LocalTimes::read(inbox.database(), page.items.iter().map(|it| &*it.last_seen_at)).await;
        letters.extend(page.items.into_iter().map(|dead| {
            let time = times.printed(&dead.last_seen_at);
            (Letter::Delivery(dead), Some(time))
        }));
    }

    let count = Count { matched: letters.len() as u64, is_capped: !next_page_links.is_empty() };
    // These cannot be requeued, because their HTTP call may have been executed.
    let withheld = super::effects::find_withheld(visit, &letters).await?;
    let queue_notices = render_queue_notices(visit);
    let is_unfiltered = fields.is_empty() && position.is_none() && after.is_none();
    let is_empty = is_unfiltered && letters.is_empty() && queue_notices.is_empty() && failures.is_empty();

    let content = html! {
        (notice_on_top)
        (task::render_running_tasks(visit))
        @for failure in &failures { (Level::Bad.notice(prose(failure))) }
        @for notice in &queue_notices { (notice) }
        @if count.matched > 0 || count.is_capped || !is_unfiltered {
            (filter::render_form(visit, "dead", &[], letters.iter().filter_map(|(letter, _)| letter.letter_type())))
        }
        @if count.matched > 0 {
            p.quiet {
                (filter::label_with_count(visit.say("Dead letters, grouped by cause:", "按原因分组的死信："), count))
                @if count.is_capped { (visit.say(" (more may follow on the next page)", "（下一页可能还有更多）")) }
            }
        } @else if !is_unfiltered && !count.is_capped && failures.is_empty() {
            p.notice { (visit.say("No dead letters match the filter.", "没有符合条件的死信。")) }
        }
        @if !letters.is_empty() { (render_groups(visit, &letters, &withheld, selected)) }
        @for link in next_page_links { (link) }
        (render_scope(visit, RecordList::DeadLetters, is_empty))
        @for note in notes { p.quiet { (prose(&note)) } }
        (render_list_command(visit))
    };
    Ok(frame::page(visit, visit.say("Dead letters", "死信"), &content))
}

/// Renders the command with the same filter. It has no option for a key or a period.
fn render_list_command(visit: &Visit<'_>) -> Markup {
    let mut words = vec!["dead", "list"];
    for (name, value) in filter::active_fields(visit) {
        let (option, value) = match name {
            "type" => ("--type", value.trim()),
            "error" => ("--reason", value),
            "destination" if visit.config.destinations.contains_key(&DestinationName::new(value.trim())) => {
                ("--destination", value.trim())
            }
            "destination" => ("--consumer", value.trim()),
            _ => return html! {},
        };
        words.extend([option, value]);
    }
    equivalent_command(visit, &words)
}

/// Returns a notice for each queue of a broker that has dead letters of a consumer.
fn render_queue_notices(visit: &Visit<'_>) -> Vec<Markup> {
    let figures = visit.site.dashboard.board.figures();
    let mut notices = Vec::new();
    for declared in &visit.config.consumers {
        let consumer = declared.consumer.name();
        let mut add = |queue: &str, count: Option<f64>, remedy: &str| {
            let Some(count) = count.filter(|count| *count > 0.0).map(format_number) else { return };
            let line = visit.say(
                format!("{consumer} · dead letters in queue {queue}: {count} · {remedy}"),
                format!("{consumer} · 队列 {queue} 中的死信：{count} · {remedy}"),
            );
            notices.push(Level::Bad.notice(prose(line.as_str())));
        };

        let of_broker = find_dead_queue(visit.config, declared);
        if let Some((queue, remedy)) = &of_broker {
            add(queue, figures.sum(DEAD_QUEUE_MESSAGES, &[consumer]), remedy);
        }

        let Some(route) = &declared.dead_letter else { continue };
        let mut routed = dead_letter_queues(visit.config, declared);
        routed.retain(|queue| of_broker.as_ref().is_none_or(|(counted, _)| counted != queue));
        let remedy = visit.say("read them with the broker's tools", "请用消息中间件的工具查看");
        for queue in &routed {
            add(queue, figures.sum(OTHER_QUEUE_MESSAGES, &[route.destination.as_str(), queue]), remedy);
        }
    }
    notices
}

/// Returns the queue or topic to which the broker itself moves a consumer's dead letters, and the remedy for them.
fn find_dead_queue(config: &Config, consumer: &ConsumerConfig) -> Option<(String, String)> {
    match DeadQueue::of(config, consumer) {
        Some(queue) => Some((queue.name.to_owned(), queue.requeue_command())),
        None => DeadTopic::of(config, consumer).map(|topic| (topic.name.clone(), topic.advice())),
    }
}

/// Reads a page of DEAD events from each outbox. Of several outboxes, one that cannot be read gets a note.
async fn read_outboxes<'c>(
    visit: &Visit<'_>,
    outboxes: Vec<&'c OutboxConfig>,
    start: Option<&Position>,
    notes: &mut Vec<String>,
) -> Result<Vec<(&'c OutboxConfig, Page<FoundEvent, Position>)>, PageError> {
    let is_one_of_several = visit.config.outboxes.len() > 1;
    let read = |outbox| async move {
        let criteria = filter::read_criteria(visit, Some(outbox), "DEAD").await?;
        let store = visit.store(Some(outbox)).await?.outbox(outbox)?;
        Ok::<_, PageError>(store.find(&criteria, false, start, SHOWN).await)
    };
    let mut pages = Vec::new();
    for (outbox, page) in for_each_outbox(outboxes, read).await {
        let named = |note| if is_one_of_several { format!("outbox {:?}: {note}", outbox.name) } else { note };
        let mut missing = Vec::new();
        match page.and_then(|page| note_missing_table(visit.config.produces(), page, &mut missing)) {
            Err(failure) if is_one_of_several && failure.status.is_server_error() => {
                missing.push(format!("its dead letters are not listed: {}", failure.text));
            }
            page => pages.push((outbox, page?)),
        }
        notes.extend(missing.into_iter().map(named));
    }
    Ok(pages)
}

/// Turns a missing or forbidden table into a note, so that the other tables are still listed.
fn note_missing_table<T: Default>(
    is_used: bool,
    page: Result<T, StoreError>,
    notes: &mut Vec<String>,
) -> Result<T, PageError> {
    // `of_half` ignores a missing table if the config does not use that side, outbox or inbox.
    of_half(is_used, page.map_err(Into::into)).or_else(|error| {
        let Some(missing) = missing_schema(&error) else { return Err(error.into()) };
        notes.push(format!("some dead letters are not listed: {missing}"));
        Ok(T::default())
    })
}

/// Returns the name of the dead letter's consumer or outbox.
fn owner_name<'a>(config: &'a Config, letter: &'a Letter) -> &'a str {
    match letter {
        Letter::Event { outbox, .. } => letter.consumer(config).unwrap_or(outbox),
        Letter::Delivery(delivery) => &delivery.consumer,
    }
}

/// Strips the numbers from a reason, so that similar reasons form one group. An HTTP status and the number of a
/// consumer's statement are causes, and are kept.
fn reason_pattern(reason: &str) -> (Vec<&str>, Option<u16>, Option<&str>) {
    let words = reason.split(|character: char| character.is_ascii_digit()).filter(|words| !words.is_empty());
    let statement = reason.split("statement ").skip(1).find_map(|rest| {
        rest.split(|character: char| !character.is_ascii_digit()).next().filter(|number| !number.is_empty())
    });
    (words.collect(), FailureReason::parse(reason).root_cause().http_status(), statement)
}

/// Renders all dead letters as one form, grouped by owner, type and reason. The largest groups are shown, and the others
/// are collapsed.
fn render_groups(
    visit: &Visit<'_>,
    letters: &[(Letter, Option<String>)],
    withheld: &[LetterId],
    selected: &[LetterId],
) -> Markup {
    let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for dated @ (letter, _) in letters {
        let pattern = reason_pattern(letter.reason().unwrap_or_default());
        groups
            .entry((owner_name(visit.config, letter), letter.letter_type(), pattern))
            .or_default()
            .push(dated);
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
    let (largest, others) = groups.split_at(groups.len().min(LONG));

    let ids: Vec<LetterId> = letters.iter().map(|(letter, _)| letter.id()).collect();
    let label =
        visit.say(format!("Select all {} on this page", ids.len()), format!("全选本页（{} 条）", ids.len()));
    html! {
        form method="post" action=(selection::form_link(visit)) {
            @if visit.may_act() && groups.len() > 1 { (selection::render_select_all(&label, &ids, selected)) }
            @for letters in largest { (render_group(visit, letters, withheld, selected)) }
            @if !others.is_empty() {
                details open[others.iter().flatten().any(|(letter, _)| selected.contains(&letter.id()))] {
                    summary { (visit.say("Further causes: ", "其他原因：")) (others.len()) }
                    @for letters in others { (render_group(visit, letters, withheld, selected)) }
                }
            }
            (render_buttons(visit, &ids, withheld))
        }
    }
}

/// Renders one group, with a checkbox for each dead letter. Each comes with the time to show.
fn render_group(
    visit: &Visit<'_>,
    letters: &[&(Letter, Option<String>)],
    withheld: &[LetterId],
    selected: &[LetterId],
) -> Markup {
    let first = &letters[0].0;
    let ids: Vec<LetterId> = letters.iter().map(|(letter, _)| letter.id()).collect();
    let label = visit.say(format!("Select all {}", ids.len()), format!("全选（{} 条）", ids.len()));

    let list = |letters: &[&(Letter, Option<String>)]| {
        let rows = letters.iter().map(|(letter, time)| {
            let id = letter.id();
            let chosen = html! {
                @if visit.may_act() { input type="checkbox" name="id" value=(form_value(&id)) checked[selected.contains(&id)] aria-label=(id); }
                (letter_link(visit, &id))
            };
            let attempts = letter.attempts().map(|attempts| attempts.to_string());
            [chosen, search_link(visit, letter.key()), text(attempts.as_deref()), date(time.as_deref())]
        });
        table(
            visit.say(["Dead letter", "Key", "Attempts", "Time"], ["死信", "业务键", "尝试次数", "时间"]),
            rows,
        )
    };

    let (oldest, others) = letters.split_at(if letters.len() > LONG { PREVIEWED } else { letters.len() });
    html! {
        section.card.letters {
            h2 { span.step { (letters.len()) } (text(owner_name(visit.config, first))) " · " (text(first.letter_type())) }
            p { (prose(first.reason().unwrap_or("–"))) }
            @if visit.may_act() && ids.len() > 1 { (selection::render_select_all(&label, &ids, selected)) }
            (list(oldest))
            @if !others.is_empty() {
                details open[ids[oldest.len()..].iter().any(|id| selected.contains(id))] {
                    summary { (visit.say(format!("Show {} more", others.len()), format!("展开其余 {} 条", others.len()))) }
                    (list(others))
                }
            }
            @if ids.iter().all(|id| withheld.contains(id)) { (super::effects::render_withheld_notice(visit)) }
        }
    }
}

/// Renders the actions on a single dead letter, for its own page.
pub fn render_form(visit: &Visit<'_>, id: &LetterId) -> Markup {
    html! {
        form method="post" action=(visit.link("dead", &[])) {
            input type="hidden" name="id" value=(form_value(id));
            input type="hidden" name="own_page" value="true";
            (render_buttons(visit, std::slice::from_ref(id), &[]))
        }
    }
}

/// Renders the actions that some of these dead letters allow.
fn render_buttons(visit: &Visit<'_>, letters: &[LetterId], withheld: &[LetterId]) -> Markup {
    let requeue = if letters.len() > 1 {
        visit.say("Requeue in steps", "分批重新入队")
    } else {
        visit.say("Requeue", "重新入队")
    };
    let needing_note: &[&str] = if letters.len() > 1 { &["requeue", "discard"] } else { &["discard"] };

    let mut buttons = Vec::new();
    // Events get no dry run, because a publish cannot be rolled back.
    if letters.iter().any(|id| matches!(id, LetterId::Delivery(_))) {
        buttons.push(("try", visit.say("Dry-run one", "试运行一条")));
    }
    if letters.iter().any(|id| !withheld.contains(id)) {
        buttons.push(("requeue", requeue));
    }
    buttons.push(("discard", visit.say("Discard", "丢弃")));
    actions_with_draft(visit, &buttons, needing_note, visit.field("note"))
}

pub async fn show_delivery(visit: &Visit<'_>) -> PageResult {
    render_delivery(visit, &html! {}, visit.parse_subject()?).await
}

async fn render_delivery(visit: &Visit<'_>, notice_on_top: &Markup, number: i64) -> PageResult {
    let found = visit.store(None).await?.inbox(visit.config)?.dead_delivery(number).await;
    // A service without consumers need not have the table.
    let found = of_half(visit.config.has_inbox(), found.map_err(Into::into))?;
    let dead = found.ok_or_else(|| visit.not_found())?;
    let time = LocalTimes::print(&visit.store(None).await?.home, &dead.last_seen_at).await;
    let id = LetterId::Delivery(number);
    let headings = visit.say(
        ["Consumer", "Key", "Event", "Type", "Time", "Resolution"],
        ["消费者", "业务键", "事件", "类型", "时间", "处理结果"],
    );
    let facts = [
        text(dead.consumer.as_str()),
        search_link(visit, dead.business_key.as_deref()),
        event_link(visit, dead.message_id.as_deref()),
        text(dead.message_type.as_deref()),
        date(time.as_str()),
        text(dead.resolution.as_deref()),
    ];
    let content = html! {
        (notice_on_top)
        (Level::Bad.notice(prose(&dead.reason)))
        (table(headings, [facts]))
        (payload::render_message(visit, &dead.headers, &dead.payload, dead.payload_bytes))
        @if dead.resolution.is_none() { (render_form(visit, &id)) }
        (equivalent_command(visit, &["dead", "show", &id.to_string()]))
    };
    Ok(frame::page(visit, &id.to_string(), &content))
}

/// Handles the form of the list or of a single dead letter. A requeue or discard runs as a background task.
pub async fn act(visit: &Visit<'_>) -> PageResult {
    let ids = selection::read(visit)?;
    match (visit.field("action"), ids.as_slice()) {
        (Some("try"), [id @ LetterId::Delivery(number)]) if visit.field("own_page").is_some() => {
            render_delivery(visit, &dry_run(visit, id).await?, *number).await
        }
        (Some("try"), [first, ..]) => {
            let tried = ids.iter().find(|id| matches!(id, LetterId::Delivery(_))).unwrap_or(first);
            render_list(visit, &dry_run(visit, tried).await?, &ids).await
        }
        (Some("cancel"), _) => render_list(visit, &html! {}, &ids).await,
        (Some("requeue"), [_]) => task::start(visit, Verb::Requeue, ids, visit.audit()).await,
        (Some("requeue"), [_, ..]) => task::start(visit, Verb::Requeue, ids, visit.audit_with_note()?).await,
        (Some("discard"), [_, ..]) => task::start(visit, Verb::Discard, ids, visit.audit_with_note()?).await,
        _ => {
            let notice = Level::Warning.notice(visit.say(
                "Nothing was changed. Select at least one dead letter and an action.",
                "未执行任何操作：请至少选择一条死信和一个操作。",
            ));
            let mut page = render_list(visit, &notice, &ids).await?;
            *page.0.status_mut() = StatusCode::BAD_REQUEST;
            Ok(page)
        }
    }
}

/// Dry-runs a dead delivery and renders the result.
async fn dry_run(visit: &Visit<'_>, id: &LetterId) -> Result<Markup, PageError> {
    let store = visit.store(None).await?;
    let config = visit.config;
    let letter = find(store, config, id).await?.ok_or_else(|| visit.not_found())?;
    let consumer =
        config.consumers.iter().find(|consumer| consumer.consumer.name() == owner_name(config, &letter));
    let (consumer, message) = consumer.zip(letter.message()).ok_or_else(|| {
        let english = "A dry run needs a delivery whose consumer is in this config.";
        visit.failure(StatusCode::UNPROCESSABLE_ENTITY, english, "只能试运行本配置中消费者的投递。")
    })?;
    store.home.note(&visit.audit(), "dead_delivery_try", &id.to_string()).await?;
    let outcome =
        match try_message(consumer, &message, std::future::ready(store.inbox(config))).await?.outcome {
            // Hide the applied values from a user who may not see payloads.
            Outcome::Conflict(applied) => Outcome::Conflict(visit.contents().of(&applied).into()),
            outcome => outcome,
        };
    let level = if outcome.succeeds() { Level::Good } else { Level::Bad };
    let undone = visit.say(" was dry-run and rolled back: ", " 已试运行并回滚：");
    Ok(level.notice(html! { (letter_link(visit, id)) (undone) (text(outcome.explanation().as_str())) }))
}
