//! Sign-in with a token or a link, and sign-out.

use std::time::Duration;

use consign_config::Token;
use consign_operations::output::config_flag::with_user_command;
use hyper::StatusCode;
use hyper::header::SET_COOKIE;
use maud::html;

use super::frame;
use super::parts::Level;
use super::visit::Visit;
use crate::access::{AuthRefusal, LinkCode, SESSION, sign_session};
use crate::reply::HttpReply;
use crate::sign_outs::{SessionId, end_session};
use crate::unix_time;

/// Renders the sign-in page, which replaces any page for an unauthenticated request.
pub fn render_form(visit: &Visit<'_>, refusal: AuthRefusal) -> HttpReply {
    let content = html! {
        @if refusal == AuthRefusal::TooManyGuesses {
            (Level::Bad.notice(visit.say(
                "Too many wrong tokens came from this address. Wait a minute, and try again.",
                "此地址输错令牌的次数过多。请一分钟后再试。",
            )))
        } @else if visit.site.gate.settings.local_token.is_some() {
            p {
                (visit.say("Open the link that this command prints: ", "请打开这条命令输出的链接："))
                code { (with_user_command("consign dashboard")) }
            }
            p {
                (visit.say(
                    "Run it with the config and the user of this process. Where you cannot, as in a container, set token in [dashboard].",
                    "请用本进程的配置和用户运行它。如果做不到（例如在容器中），请在 [dashboard] 中设置 token。",
                ))
            }
        } @else if visit.site.gate.settings.tokens.is_empty() {
            p { (visit.say("Open the dashboard through the authenticating proxy.", "请通过负责登录的代理访问。")) }
        } @else {
            @if visit.field("token").is_some() { (Level::Bad.notice(visit.say("Invalid token.", "令牌无效。"))) }
            form.actions method="post" action=(visit.link("login", &[])) {
                input type="hidden" name="next" value=(visit.field("next").map_or_else(|| visit.link_to_self(None), str::to_owned));
                label { (visit.say("Token", "令牌")) input type="password" name="token" required autofocus; }
                button { (visit.say("Sign in", "登录")) }
            }
        }
    };
    HttpReply::refusal(
        refusal,
        "text/html",
        &frame::render_document(visit, visit.say("Sign in", "登录"), &content),
    )
}

pub fn sign_in(visit: &Visit<'_>) -> HttpReply {
    let gate = &visit.site.gate;
    match gate.find_token(visit.peer, visit.field("token").unwrap_or_default().trim()) {
        Ok(token) => {
            let next = visit
                .field("next")
                .and_then(|next| next.strip_prefix(visit.site.prefix()))
                .unwrap_or_default();
            start_session(visit, &token, next)
        }
        Err(refusal) => render_form(visit, refusal),
    }
}

/// Signs in with the link of `consign dashboard`. The redirect keeps a valid code out of the address bar and `Referer`.
pub fn follow_link(visit: &Visit<'_>, code: &str) -> HttpReply {
    match visit.site.gate.check_link(code) {
        LinkCode::Valid(token) => start_session(visit, &token, ""),
        LinkCode::Expired | LinkCode::Unknown if visit.visitor.is_ok() => {
            HttpReply::see_other(&visit.link("", &[]))
        }
        LinkCode::Expired => frame::failure(
            visit,
            &visit.failure(
                StatusCode::GONE,
                "This link has expired. Run `consign dashboard` for a new one.",
                "此链接已过期。请运行 `consign dashboard` 获取新链接。",
            ),
        ),
        LinkCode::Unknown => render_form(visit, AuthRefusal::Unknown),
    }
}

fn start_session(visit: &Visit<'_>, token: &Token, next: &str) -> HttpReply {
    let name = visit.site.gate.session_cookie(&visit.head.headers);
    let session = sign_session(token, &name, SessionId::new(unix_time() + SESSION));
    HttpReply::see_other(&visit.link(next, &[]))
        .with_header(SET_COOKIE, &visit.cookie(&name, &session, SESSION))
}

/// Ends the session, so that a copy of its cookie is refused too.
pub async fn sign_out(visit: &Visit<'_>) -> HttpReply {
    let gate = &visit.site.gate;
    if let Some((_, session)) = gate.find_session(&visit.head.headers) {
        end_session(&visit.site.dashboard, session).await;
    }
    let cookie = visit.cookie(&gate.session_cookie(&visit.head.headers), "", Duration::ZERO);
    HttpReply::see_other(&visit.link("", &[])).with_header(SET_COOKIE, &cookie)
}
