//! Dead letters grouped by failure reason, with forms to dry-run, requeue and discard them.

use std::collections::BTreeMap;

use consign_operations::dead::{Filters, Letter, LetterId, Listing, Verb, find};
use consign_operations::dry_run::{Outcome, try_message};
use hyper::StatusCode;
use maud::{Markup, html};
use percent_encoding::{AsciiSet, CONTROLS, percent_decode_str, utf8_percent_encode};

use super::parts::{Level, actions, command, date, event_link, letter_link, prose, table, text};
use super::visit::{Answer, Failure, Visit};
use super::{frame, payload, task};

/// Maximum number of dead letters shown, oldest first.
const SHOWN: u32 = 500;
/// Characters to percent-encode, because browsers rewrite line breaks in form values.
const IN_FORM: &AsciiSet = &CONTROLS.add(b'%');

pub async fn list(visit: &Visit<'_>) -> Answer {
    listed(visit, &html! {}).await
}

async fn listed(visit: &Visit<'_>, news: &Markup) -> Answer {
    let Listing { letters, notes, more } =
        Filters::default().letters(visit.store(None).await?, visit.config, SHOWN).await?;
    let mut groups: BTreeMap<_, Vec<&Letter>> = BTreeMap::new();
    for letter in &letters {
        groups
            .entry((owner(letter), letter.letter_type(), cause(letter.reason().unwrap_or_default())))
            .or_default()
            .push(letter);
    }
    let mut groups: Vec<_> = groups.into_values().collect();
    groups.sort_by_key(|group| std::cmp::Reverse(group.len()));
    let content = html! {
        (news)
        (task::running(visit))
        @if letters.is_empty() { (Level::Good.notice(visit.say("No dead letters in the database.", "表中没有待处理的死信。"))) }
        @if more {
            (Level::Warning.notice(visit.say(
                format!("Only the oldest {SHOWN} are shown. Use the command below to list more."),
                format!("这里只列出最早的 {SHOWN} 条；命令行不限数量。"),
            )))
        }
        @for letters in groups { (group(visit, &letters)) }
        @for note in notes { p.quiet { (prose(note.as_str())) } }
        (command(visit, &["dead", "list"]))
    };
    Ok(frame::page(visit, visit.say("Dead letters", "死信"), &content))
}

/// Returns the name of the dead letter's consumer or outbox.
fn owner(letter: &Letter) -> &str {
    match letter {
        Letter::Event { outbox, .. } => outbox,
        Letter::Delivery(delivery) => &delivery.consumer,
    }
}

/// Strips the numbers from a reason, so that similar reasons form one group.
fn cause(reason: &str) -> Vec<&str> {
    reason.split(|character: char| character.is_ascii_digit()).filter(|words| !words.is_empty()).collect()
}

fn group(visit: &Visit<'_>, letters: &[&Letter]) -> Markup {
    let (first, last) = (letters[0], letters[letters.len() - 1]);
    let rows = letters.iter().map(|letter| {
        let id = letter.id();
        let chosen = html! {
            @if visit.may_act() { input type="checkbox" name="id" value=(in_form(&id)) checked aria-label=(id); }
            (letter_link(visit, &id))
        };
        [chosen, text(letter.key()), text(letter.attempts().map(|attempts| attempts.to_string()).as_deref()), date(letter.at())]
    });
    html! {
        form.card method="post" action=(visit.link("dead", &[])) {
            h2 { span.step { (letters.len()) } (text(owner(first))) " · " (text(first.letter_type())) }
            p { (text(first.reason())) }
            details {
                summary { (visit.say("Show list: ", "展开列表：")) (date(first.at())) " – " (date(last.at())) }
                (table(visit.say(["Dead letter", "Key", "Attempts", "Time"], ["死信", "业务键", "尝试次数", "时间"]), rows))
            }
            (buttons(visit, &first.id(), letters.len()))
        }
    }
}

pub fn form(visit: &Visit<'_>, id: &LetterId) -> Markup {
    html! {
        form method="post" action=(visit.link("dead", &[])) { input type="hidden" name="id" value=(in_form(id)); (buttons(visit, id, 1)) }
    }
}

fn buttons(visit: &Visit<'_>, first: &LetterId, letters: usize) -> Markup {
    let requeue = if letters > 1 {
        visit.say("Requeue in steps (1, 10, then the rest)", "重新入队：一条、十条、其余")
    } else {
        visit.say("Requeue", "重新入队")
    };
    let all = [
        ("try", visit.say("Dry-run one", "试运行一条")),
        ("requeue", requeue),
        ("discard", visit.say("Discard", "丢弃")),
    ];
    // Events get no dry run, because a publish cannot be rolled back.
    actions(visit, &all[usize::from(matches!(first, LetterId::Event { .. }))..])
}

fn in_form(id: &LetterId) -> String {
    utf8_percent_encode(&id.to_string(), IN_FORM).to_string()
}

pub async fn delivery(visit: &Visit<'_>) -> Answer {
    let number = visit.numbered()?;
    let found = visit.store(None).await?.inbox(visit.config)?.dead_delivery(number).await?;
    let (dead, id) = (found.ok_or_else(|| visit.not_found())?, LetterId::Delivery(number));
    let headings = visit.say(
        ["Consumer", "Key", "Event", "Type", "Time", "Resolution"],
        ["消费者", "业务键", "事件", "类型", "时间", "处理结果"],
    );
    let facts = [
        text(dead.consumer.as_str()),
        text(dead.business_key.as_deref()),
        event_link(visit, dead.message_id.as_deref()),
        text(dead.message_type.as_deref()),
        date(dead.last_seen_at.as_str()),
        text(dead.resolution.as_deref()),
    ];
    let content = html! {
        (Level::Bad.notice(text(dead.reason.as_str())))
        (table(headings, [facts]))
        (payload::message(visit, &dead.headers, &dead.payload, dead.payload_bytes))
        @if dead.resolution.is_none() { (form(visit, &id)) }
        (command(visit, &["dead", "show", &id.to_string()]))
    };
    Ok(frame::page(visit, &id.to_string(), &content))
}

pub async fn act(visit: &Visit<'_>) -> Answer {
    let ids: Vec<LetterId> = visit
        .fields("id")
        .map(|id| LetterId::parse_for(visit.config, &percent_decode_str(id).decode_utf8_lossy()))
        .collect::<Result<_, _>>()?;
    match (visit.field("action"), ids.as_slice()) {
        (Some("try"), [first, ..]) => listed(visit, &dry_run(visit, first).await?).await,
        (Some("requeue"), [_]) => task::start(visit, Verb::Requeue, ids, visit.audit()),
        (Some("requeue"), [_, ..]) => task::start(visit, Verb::Requeue, ids, visit.audit_with_note()?),
        (Some("discard"), [_, ..]) => task::start(visit, Verb::Discard, ids, visit.audit_with_note()?),
        _ => Err(visit.failure(
            StatusCode::BAD_REQUEST,
            "Select at least one dead letter and an action.",
            "请至少选择一条死信和一个操作。",
        )),
    }
}

/// Dry-runs a dead delivery and renders the result.
async fn dry_run(visit: &Visit<'_>, id: &LetterId) -> Result<Markup, Failure> {
    let (store, config) = (visit.store(None).await?, visit.config);
    let letter = find(store, config, id).await?.ok_or_else(|| visit.not_found())?;
    let consumer = config.consumers.iter().find(|consumer| consumer.consumer.name() == owner(&letter));
    let (consumer, message) = consumer.zip(letter.message()).ok_or_else(|| {
        let english = "A dry run needs a delivery whose consumer is in this config.";
        visit.failure(StatusCode::UNPROCESSABLE_ENTITY, english, "只能试运行本配置中消费者的投递。")
    })?;
    store.home.note(&visit.audit(), "dead_delivery_try", &id.to_string()).await?;
    let outcome =
        match try_message(consumer, &message, std::future::ready(store.inbox(config))).await?.outcome {
            Outcome::Conflict(applied) => Outcome::Conflict(visit.contents().of(&applied).into()),
            outcome => outcome,
        };
    let level = if outcome.succeeds() { Level::Good } else { Level::Bad };
    let undone = visit.say(" was dry-run and rolled back: ", " 已试运行并回滚：");
    Ok(level.notice(html! { (letter_link(visit, id)) (undone) (text(outcome.explanation().as_str())) }))
}
