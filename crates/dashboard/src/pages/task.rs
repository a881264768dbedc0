//! The page that shows the progress and results of a *task*: a requeue or discard of many dead letters, which
//! runs in the background. `visit.say` picks the English or the Chinese text.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use consign_operations::dead::requeued::RequeueState;
use consign_operations::dead::{LetterId, Verb};
use consign_store::record::Audit;
use hyper::StatusCode;
use maud::{Markup, html};

use super::parts::{Level, letter_link, prose, table, text};
use super::visit::{PageError, PageResult, Visit};
use super::{following, frame, receptions, selection};
use crate::bulk::{Task, TaskEnd};
use crate::lock;
use crate::reply::HttpReply;

/// Maximum number of running and finished tasks kept in memory.
const TASKS_MAX: usize = 16;

/// Starts a task, and redirects to its page. If the list is full, the oldest finished task is dropped.
///
/// A discard, and a requeue of several dead letters, first get a question. Its form confirms their number.
pub async fn start(visit: &Visit<'_>, verb: Verb, letters: Vec<LetterId>, audit: Audit) -> PageResult {
    let is_confirmed = visit.field("count") == Some(letters.len().to_string().as_str());
    if (verb == Verb::Discard || letters.len() > 1) && !is_confirmed {
        let in_doubt =
            if verb == Verb::Discard { super::effects::count_in_doubt(visit, &letters).await? } else { 0 };
        return Ok(selection::ask(visit, verb, &letters, in_doubt));
    }

    let mut tasks = lock(&visit.site.tasks);
    // Another tab may have started the same work. A second task would go on after the first one is stopped.
    let is_active = |task: &Task| !task.is_stopped.load(Ordering::Relaxed) && lock(&task.end).is_none();
    if let Some(task) =
        tasks.iter().find(|task| task.verb == verb && task.letters == letters && is_active(task))
    {
        return Ok(HttpReply::see_other(&task_link(visit, task)));
    }
    if tasks.len() == TASKS_MAX {
        let ended = tasks.iter().position(|task| lock(&task.end).is_some()).ok_or_else(|| {
            visit.failure(
                StatusCode::TOO_MANY_REQUESTS,
                "Too many tasks are running: stop one, or wait.",
                "进行中的任务过多：请停止一个，或稍候。",
            )
        })?;
        tasks.remove(ended);
    }
    let task = Task::start(Arc::clone(&visit.site.dashboard), verb, letters, audit);
    let reply = HttpReply::see_other(&task_link(visit, &task));
    tasks.push_back(task);
    Ok(reply)
}

/// Asks the task to stop, and records that in the audit log.
pub async fn stop(visit: &Visit<'_>) -> PageResult {
    let task = find_task(visit)?;
    task.is_stopped.store(true, Ordering::Relaxed);
    let subject = task.letters.first().map(ToString::to_string).unwrap_or_default();
    visit.store(None).await?.home.note(&visit.audit(), "task_stop", &subject).await?;
    Ok(HttpReply::see_other(&task_link(visit, &task)))
}

pub fn render_running_tasks(visit: &Visit<'_>) -> Markup {
    html! {
        @for task in lock(&visit.site.tasks).iter().filter(|task| lock(&task.end).is_none()) {
            (Level::Warning.notice(html! { a href=(task_link(visit, task)) { (visit.say("A task is running.", "有任务正在进行。")) } }))
        }
    }
}

/// Renders the task's page, which reloads every two seconds until the task ends.
pub fn show(visit: &Visit<'_>) -> PageResult {
    let task = find_task(visit)?;
    let end = lock(&task.end).clone();
    let lines = lock(&task.lines).clone();
    let states = lock(&task.states).clone();
    let rows = lines.iter().rev().map(|(id, result)| {
        let result = match (result, states.get(id)) {
            (Err(why), _) => Level::Warning.mark(prose(why.as_str())),
            (Ok(meaning), state) => html! {
                (task.verb.done()) ": " (prose(meaning))
                @if let Some(state) = state { (render_state(visit, state)) }
            },
        };
        [letter_link(visit, id), result]
    });
    let worst = states.values().map(level_of).min().unwrap_or(Level::Good);
    let content = html! {
        p { progress value=(lines.len()) max=(task.letters.len()) {} " " (lines.len()) " / " (task.letters.len()) }
        @if let Some(end) = &end {
            (render_result(visit, end, worst, lines.iter().filter(|(_, result)| result.is_err()).count(), lines.len()))
        } @else if visit.may_act() {
            form.actions method="post" action=(task_link(visit, &task)) { button { (visit.say("Stop", "停止")) } }
        }
        (table(visit.say(["Dead letter", "Result"], ["死信", "结果"]), rows))
        p { a href=(visit.link("dead", &[])) { (visit.say("Back to the dead letters", "返回死信列表")) } }
    };
    let title = match task.verb {
        Verb::Requeue | Verb::Renew => visit.say("Requeue", "重新入队"),
        Verb::Discard => visit.say("Discard", "丢弃"),
    };
    let page = frame::page(visit, title, &content);
    Ok(following::reload_while(end.is_none(), page))
}

fn level_of(state: &RequeueState) -> Level {
    match state {
        RequeueState::Unsent(_) | RequeueState::Discarded => Level::Warning,
        RequeueState::Dead(_) => Level::Bad,
        RequeueState::Delivered(all) => {
            all.iter().map(|it| receptions::level_of(&it.state)).min().unwrap_or(Level::Good)
        }
    }
}

fn render_state(visit: &Visit<'_>, state: &RequeueState) -> Markup {
    let (label, error) = match state {
        RequeueState::Delivered(all) if !all.is_empty() => return receptions::render(visit, all),
        RequeueState::Delivered(_) => (visit.say("sent", "已发送"), None),
        RequeueState::Unsent(error) => (visit.say("not sent yet", "尚未发送"), error.as_deref()),
        RequeueState::Dead(reason) => (visit.say("dead letter", "死信"), Some(reason.as_str())),
        RequeueState::Discarded => (visit.say("discarded meanwhile", "期间已被丢弃"), None),
    };
    html! { span.cause { (level_of(state).mark(html! { (label) @if error.is_some() { " · " (text(error)) } })) } }
}

/// Renders how the task ended. `refused` of the `total` dead letters that it handled were not changed, and `worst`
/// is the level of the others' outcomes.
fn render_result(visit: &Visit<'_>, end: &TaskEnd, worst: Level, refused: usize, total: usize) -> Markup {
    let why = match end {
        TaskEnd::Finished if refused > 0 && refused == total => {
            return Level::Bad.notice(visit.say(
                "No dead letter was changed. The table gives the reasons.",
                "没有死信被改动，原因见下表。",
            ));
        }
        TaskEnd::Finished if worst != Level::Good => {
            return worst.notice(visit.say(
                "The dead letters were requeued, but not all are known to be applied. The table has each outcome.",
                "死信已重新入队，但并非全部确认生效。各条的结果见下表。",
            ));
        }
        TaskEnd::Finished if refused > 0 => {
            return Level::Warning.notice(
                visit
                    .say("Finished, but some dead letters were not changed.", "已完成，但部分死信未作改动。"),
            );
        }
        TaskEnd::Finished => return Level::Good.notice(visit.say("Finished.", "已完成。")),
        TaskEnd::Stopped => html! { (visit.say("An operator stopped the task.", "有人要求停止。")) },
        TaskEnd::DeadAgain(id, reason) => {
            html! { (letter_link(visit, id)) (visit.say(" failed again: ", " 再次成为死信：")) (text(reason.as_str())) }
        }
        TaskEnd::Waits(id) => html! {
            (letter_link(visit, id))
            (visit.say(" has not been processed: it is still failing, or no relay or consumer is running.", " 尚未通过：它仍被拒绝，或没有进程在处理它。"))
        },
        TaskEnd::Failed(why) => prose(why.as_str()),
    };
    Level::Bad
        .notice(html! { (visit.say("Stopped. The remaining dead letters are unchanged. ", "已停止，其余未作改动。")) (why) })
}

fn task_link(visit: &Visit<'_>, task: &Task) -> String {
    visit.link(&format!("task/{}", task.id), &[])
}

fn find_task(visit: &Visit<'_>) -> Result<Arc<Task>, PageError> {
    lock(&visit.site.tasks).iter().find(|task| visit.subject.as_ref() == Some(&task.id)).cloned().ok_or_else(
        || {
            visit.failure(
                StatusCode::NOT_FOUND,
                "This process does not know the task. Tasks exist only in the process that started them; \
                 see the Audit page for the results.",
                "任务只保存在发起它的进程中。它做过什么，请查看审计记录。",
            )
        },
    )
}
