//! Sign-in with a token, and sign-out.

use std::time::Duration;

use hyper::header::SET_COOKIE;
use maud::html;

use super::frame;
use super::parts::Level;
use super::visit::Visit;
use crate::access::{AuthRefusal, SESSION, SESSION_COOKIE, sign_session};
use crate::reply::HttpReply;
use crate::unix_time;

/// Renders the sign-in page, which replaces any page for an unauthenticated request.
pub fn render_form(visit: &Visit<'_>, refusal: AuthRefusal) -> HttpReply {
    let content = html! {
        @if visit.site.gate.settings.tokens.is_empty() {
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
            let cookie = visit.cookie(SESSION_COOKIE, &sign_session(token, unix_time() + SESSION), SESSION);
            HttpReply::see_other(&visit.link(next, &[])).with_header(SET_COOKIE, &cookie)
        }
        Err(refusal) => render_form(visit, refusal),
    }
}

pub fn sign_out(visit: &Visit<'_>) -> HttpReply {
    HttpReply::see_other(&visit.link("", &[]))
        .with_header(SET_COOKIE, &visit.cookie(SESSION_COOKIE, "", Duration::ZERO))
}
