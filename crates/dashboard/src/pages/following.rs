//! Lets a page follow an action until its outcome is known, by reloading itself.
//!
//! The action redirects to its page with the parameter `until`, the time at which the page gives up and shows the
//! record as usual.

use std::time::Duration;

use hyper::header::REFRESH;
use maud::{Markup, html};

use super::parts::Level;
use super::visit::Visit;
use crate::reply::HttpReply;
use crate::unix_time;

const FOLLOWED_MAX: Duration = Duration::from_mins(2);

/// Redirects to a page that then follows the action.
pub fn redirect(visit: &Visit<'_>, path: &str, fields: &[(&str, &str)]) -> HttpReply {
    let until = (unix_time() + FOLLOWED_MAX).as_secs().to_string();
    HttpReply::see_other(&visit.link(path, &[fields, &[("until", &until)]].concat()))
}

/// Returns whether the page follows an action.
pub fn is_active(visit: &Visit<'_>) -> bool {
    visit
        .field("until")
        .and_then(|until| until.parse().ok())
        .is_some_and(|until| unix_time().as_secs() < until)
}

pub fn render_notice(visit: &Visit<'_>) -> Markup {
    Level::Warning.notice(visit.say(
        "In progress. This page reloads until the outcome is known.",
        "正在进行。得出结果之前，本页会自动刷新。",
    ))
}

/// Makes the browser reload the page soon, if the outcome `is_pending`.
pub fn reload_while(is_pending: bool, page: HttpReply) -> HttpReply {
    if is_pending { page.with_header(REFRESH, "2") } else { page }
}

/// Reloads a page that has forms, at this fragment. The page's script waits while the user types a note.
pub fn render_reload(visit: &Visit<'_>, path: &str, fragment: &str) -> Markup {
    // A browser only scrolls, and does not reload, if an address differs in nothing but its fragment.
    let next = format!("{}#{fragment}", visit.link(path, &[("at", &unix_time().as_millis().to_string())]));
    html! { noscript data-reload=(next) { meta http-equiv="refresh" content={ "2; url=" (next) }; } }
}
