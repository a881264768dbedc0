//! The layout of every page: search, navigation, outage notices and footer.

use consign::metrics::catalog::{DISCREPANCIES, EFFECTS_OPEN, EVENTS, INBOX_OPEN};
use consign_core::printed::printed_time;
use hyper::StatusCode;
use maud::{DOCTYPE, Markup, html};

use super::parts::{Level, format_duration, format_number, prose, text};
use super::visit::{PageError, Visit};
use crate::access::AuthMethod;
use crate::reply::HttpReply;
use crate::{VERSION, lock, unix_time};

/// Serves a static asset. Assets need no authentication: they hold no data, and the sign-in page uses them.
pub fn serve_asset(name: &str) -> Option<HttpReply> {
    let (media_type, content) = match name {
        "style.css" => ("text/css", include_str!("../../assets/style.css")),
        "script.js" => ("text/javascript", include_str!("../../assets/script.js")),
        "charts.js" => ("text/javascript", include_str!("../../assets/charts.js")),
        "uplot.js" => ("text/javascript", include_str!("../../assets/uplot/uPlot.iife.min.js")),
        "uplot.css" => ("text/css", include_str!("../../assets/uplot/uPlot.min.css")),
        "icon.svg" => ("image/svg+xml", include_str!("../../assets/icon.svg")),
        _ => return None,
    };
    Some(HttpReply::new(StatusCode::OK, media_type, content))
}

pub fn page(visit: &Visit<'_>, title: &str, content: &Markup) -> HttpReply {
    HttpReply::new(StatusCode::OK, "text/html", render_document(visit, title, content))
}

pub fn failure(visit: &Visit<'_>, failure: &PageError) -> HttpReply {
    let content = Level::Bad.notice(prose(failure.text.as_str()));
    HttpReply::new(
        failure.status,
        "text/html",
        render_document(visit, visit.say("Request failed", "未能完成"), &content),
    )
}

pub fn render_document(visit: &Visit<'_>, title: &str, content: &Markup) -> String {
    let is_signed_in = visit.visitor.is_ok();
    let document = html! {
        (DOCTYPE)
        html lang=(visit.say("en", "zh-CN")) data-theme=(visit.theme) {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                title { (text(title)) " · consign" }
                link rel="stylesheet" href=(visit.link("style.css", &[]));
                link rel="icon" href=(visit.link("icon.svg", &[]));
                @if is_signed_in { script defer src=(visit.link("script.js", &[])) {} }
            }
            body data-page=(visit.page) data-live-from=(visit.link("live", &[])) {
                a.skip href="#main" { (visit.say("Skip to the content", "跳到正文")) }
                (render_top_bar(visit))
                @if is_signed_in { (render_navigation(visit)) }
                main #main {
                    @if is_signed_in { (render_outages(visit)) }
                    h1 { (text(title)) }
                    (content)
                }
                @if is_signed_in { (render_footer(visit)) }
            }
        }
    };
    document.into_string()
}

fn render_top_bar(visit: &Visit<'_>) -> Markup {
    let sought =
        visit.say("Event id or its start, type, key, aggregate", "事件 ID 或前缀、类型、业务键、聚合");
    // The link shows the current theme, and switches to the next one.
    let (next, theme) = match visit.theme {
        "light" => ("system", visit.say("Light", "浅色")),
        "dark" => ("light", visit.say("Dark", "深色")),
        _ => ("dark", visit.say("Auto", "自动")),
    };

    html! {
        header {
            a.brand href=(visit.link("", &[])) { img src=(visit.link("icon.svg", &[])) alt=""; "consign" }
            @if visit.visitor.is_ok() {
                form role="search" action=(visit.link("search", &[])) {
                    input type="search" name="q" required value=[visit.field("q")] placeholder=(sought) aria-label=(sought);
                }
            }
            a #language href=(visit.link_to_self(Some(("language", visit.say("zh", "en"))))) { (visit.say("中文", "English")) }
            a #theme href=(visit.link_to_self(Some(("theme", next)))) { "◐ " (theme) }
            @if let Ok(visitor) = &visit.visitor {
                span.quiet {
                    (text(visitor.name.as_str())) " · "
                    @if visit.may_act() { (visit.say("operator", "操作员")) } @else { (visit.say("viewer", "查看者")) }
                }
            }
            @if visit.is_authenticated_by(AuthMethod::Cookie) {
                form method="post" action=(visit.link("logout", &[])) { button { (visit.say("Sign out", "退出")) } }
            }
        }
    }
}

fn render_navigation(visit: &Visit<'_>) -> Markup {
    let figures = visit.site.dashboard.board.figures();
    let open = |metric, kind| figures.sum(metric, &["*", kind]).unwrap_or(0.0);
    // Each page has a path, a keyboard shortcut, a label, and the number of open problems to show beside it.
    let pages = [
        ("", "o", visit.say("Overview", "总览"), 0.0),
        ("events", "e", visit.say("Events", "事件"), 0.0),
        ("dead", "d", visit.say("Dead letters", "死信"), open(EVENTS, "dead") + open(INBOX_OPEN, "dead")),
        ("conflicts", "c", visit.say("Conflicts", "冲突"), open(INBOX_OPEN, "conflict")),
        ("effects", "x", visit.say("HTTP calls", "HTTP 调用"), open(EFFECTS_OPEN, "*")),
        ("reconcile", "r", visit.say("Reconcile", "对账"), open(DISCREPANCIES, "*")),
        ("flow", "f", visit.say("Flow", "链路"), 0.0),
        ("doctor", "t", visit.say("Doctor", "诊断"), 0.0),
        ("audit", "a", visit.say("Audit", "审计"), 0.0),
    ];
    let pages = pages.into_iter().filter(|(page, ..)| *page != "effects" || visit.config.has_effects());
    html! {
        nav {
            @for (page, key, name, waiting) in pages {
                a href=(visit.link(page, &[])) data-key=(key) aria-current=[(page == visit.page).then_some("page")] {
                    (name) (visit.live_value(format!("waiting {page}"), if waiting > 0.0 { format_number(waiting) } else { String::new() }))
                }
            }
        }
    }
}

fn render_outages(visit: &Visit<'_>) -> Markup {
    let outages = lock(&visit.site.dashboard.outages).clone();
    html! {
        // `script.js` shows this notice when its poll for live values fails.
        div #silent hidden role="alert" {
            (Level::Bad.notice(visit.say(
                "The process is not responding, or your session has expired. These numbers are out of date.",
                "进程没有响应，或会话已结束。以下数字已过时。",
            )))
        }
        div #outages data-notices {
            @for (place, since) in outages {
                @let (long, since) = (format_duration(unix_time().saturating_sub(since).as_secs_f64()), printed_time(since));
                @let line = visit.say(
                    format!("{place} has been unavailable since {since} ({long})."),
                    format!("{place} 自 {since} 起无法连接，已持续 {long}。"),
                );
                (Level::Bad.notice(visit.live_value(format!("away {place}"), line)))
            }
        }
    }
}

fn render_footer(visit: &Visit<'_>) -> Markup {
    html! {
        footer.quiet {
            p {
                "consign " (VERSION) " · " (visit.live_value("now", printed_time(unix_time()))) " · "
                (visit.say("Times that end in Z are in UTC.", "以 Z 结尾的时间为 UTC 时间。"))
            }
            details #keys hidden {
                summary { (visit.say("Keyboard shortcuts", "快捷键")) }
                p {
                    (visit.say(
                        "Press / to search. Press g and then o, e, d, c, r, f, t or a to open a page. j and \
                         k move between rows, x selects a row, and ? shows this help.",
                        "/ 搜索；先按 g，再按 o e d c r f t a 打开页面；j、k 在行间移动，x 选择；? 显示本说明。",
                    ))
                }
                label { input type="checkbox"; (visit.say("Enable keyboard shortcuts", "启用快捷键")) }
            }
        }
    }
}
