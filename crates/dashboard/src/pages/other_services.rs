//! Points to the services in `[database.NAME]`. Their dead letters and conflicts are in their own databases, so no page
//! of this dashboard can show or change them.

use consign_config::{DashboardConfig, PublicUrl};
use consign_operations::owner::Owner;
use maud::{Markup, html};

use super::parts::{Level, text};
use super::visit::Visit;

/// A list that each service has for its own database.
#[derive(Clone, Copy)]
pub enum RecordList {
    DeadLetters,
    Conflicts,
}

impl RecordList {
    /// Returns the name of the page, which is also that of the command.
    const fn page(self) -> &'static str {
        match self {
            Self::DeadLetters => "dead",
            Self::Conflicts => "conflicts",
        }
    }
}

/// Renders what a list cannot show. If it `is_empty`, also says so, which is good news only if no consumer is elsewhere.
pub fn render_scope(visit: &Visit<'_>, list: RecordList, is_empty: bool) -> Markup {
    // A config that cannot be read may have consumers too.
    let services: Vec<&String> = (visit.config.neighbours.iter())
        .filter(|(_, it)| it.config().map_or(true, |theirs| theirs.is_some_and(|it| it.needs_markers())))
        .map(|(name, _)| name)
        .collect();
    let (records, all_clear, none_here) = match list {
        RecordList::DeadLetters => (
            visit.say("dead letters", "死信"),
            visit.say("No dead letters in the database.", "数据库中没有待处理的死信。"),
            visit.say("No dead letters in this service's own database.", "本服务自己的数据库中没有死信。"),
        ),
        RecordList::Conflicts => (
            visit.say("conflicts", "冲突"),
            visit.say("No unresolved conflicts.", "没有待处理的冲突。"),
            visit.say(
                "No unresolved conflicts in this service's own database.",
                "本服务自己的数据库中没有待处理的冲突。",
            ),
        ),
    };

    html! {
        @if is_empty {
            @if !services.is_empty() {
                p.notice { (none_here) }
            } @else if visit.config.needs_markers() {
                (Level::Good.notice(all_clear))
            } @else {
                p.notice {
                    (none_here)
                    (visit.say(" This config runs no consumer, so look in the services that read its events.", "本配置不运行消费者，请到消费这些事件的服务中查看。"))
                }
            }
        }
        @for service in services {
            @let command = Owner::named(visit.config, service).command(&format!("consign {} list", list.page()));
            p.notice {
                (visit.say(
                    format!("Service {service} keeps its {records} in its own database. "),
                    format!("{service} 服务的{records}保存在它自己的数据库中。"),
                ))
                (render_link(visit, service, list))
                @if let (RecordList::DeadLetters, Some(url)) = (list, page_url(visit, service, "")) {
                    " · "
                    a href=(url) rel="noreferrer" {
                        (visit.say("Its overview has the messages that are still retried", "仍在重试的消息见它的总览"))
                    }
                }
                span.cause.quiet { code { (text(command.as_str())) } }
            }
        }
    }
}

/// Links to a list in another service's dashboard, or names the service if its address is not known. That address
/// comes from a config file, and is not certain enough for a link to a record's id.
pub fn render_link(visit: &Visit<'_>, service: &str, list: RecordList) -> Markup {
    let Some(url) = page_url(visit, service, list.page()) else {
        let line =
            visit.say(format!("Handle it in service {service}."), format!("请在 {service} 服务中处理。"));
        return text(line.as_str());
    };
    let label =
        visit.say(format!("Open the dashboard of service {service}"), format!("打开 {service} 服务的仪表盘"));
    html! { a href=(url) rel="noreferrer" { (label) } }
}

fn page_url(visit: &Visit<'_>, service: &str, page: &str) -> Option<String> {
    let theirs = visit.config.neighbours.get(service)?.config().ok()??.dashboard?;
    let address = address(&visit.site.gate.settings, &theirs)?;
    // The cookie with the language does not reach a dashboard under another host name.
    Some(format!("{address}/{page}{}", visit.say("", "?language=zh")))
}

/// Returns the address at which a browser that has reached `ours` can reach `theirs`, unless it is the same.
fn address(ours: &DashboardConfig, theirs: &DashboardConfig) -> Option<String> {
    let format = |PublicUrl { is_https, host, prefix, .. }: &PublicUrl| {
        format!("{}://{host}{prefix}", if *is_https { "https" } else { "http" })
    };
    let own_url = ours.url.as_ref().map(format);
    if let Some(url) = theirs.url.as_ref().map(format) {
        return Some(url).filter(|url| Some(url) != own_url.as_ref());
    }

    let is_same_machine = own_url.is_none() && [ours, theirs].iter().all(|it| it.listen.ip().is_loopback());
    let has_own_port = ![0, ours.listen.port()].contains(&theirs.listen.port());
    (is_same_machine && has_own_port).then(|| format!("http://{}", theirs.listen))
}
