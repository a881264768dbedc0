//! Routes requests to pages, after the checks that all pages share.
//!
//! Every page works without JavaScript. GET never changes data, and a form posts to its own page. Each page
//! has one file. `visit` wraps a request, `frame` is the layout, `parts` has the components, and `payload`
//! masks messages.

use std::collections::VecDeque;
use std::net::IpAddr;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use consign_config::DashboardConfig;
use consign_failpoint::read_fault::with_read_fault;
use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use http_body_util::{BodyExt, Limited};
use hyper::body::Incoming;
use hyper::header::{ALLOW, SET_COOKIE};
use hyper::{Method, Request, StatusCode, Uri};
use tokio::sync::Semaphore;
use tokio::time::timeout;

use crate::access::{AccessGate, AuthMethod};
use crate::bulk::Task;
use crate::reply::HttpReply;
use crate::{Dashboard, sign_outs};

mod act;
mod audit;
mod charts;
mod conflicts;
mod dead;
mod doctor;
mod effects;
mod event;
mod events;
mod filter;
mod flow;
mod following;
mod frame;
mod login;
mod other_services;
mod overview;
mod parts;
mod payload;
mod problems;
mod question;
mod receptions;
mod reconcile;
mod search;
mod selection;
mod submissions;
mod task;
mod verification;
mod visit;
mod worker_task;

use visit::{PageError, PageResult, Visit};

/// Maximum form size, enough for the ids of a full page of dead letters.
const FORM_BYTES_MAX: usize = 512 << 10;
/// Maximum number of pages that query a database at once. The timeout below includes waiting for a slot.
const PAGES_MAX: usize = 4;
const PAGE_WITHIN: Duration = Duration::from_secs(30);

/// The state that all requests share.
pub struct Site {
    pub dashboard: Arc<Dashboard>,
    pub gate: AccessGate,
    /// One slot for each of the `PAGES_MAX` pages that may query a database.
    query_slots: Semaphore,
    /// The cached findings of the Doctor page.
    inspection: Arc<Mutex<doctor::Inspection>>,
    /// The cached problems of the overview.
    problems: Arc<Mutex<problems::ProblemSample>>,
    /// The most recent bulk tasks, oldest first.
    tasks: Mutex<VecDeque<Arc<Task>>>,
    submissions: submissions::Submissions,
}

impl Site {
    pub fn new(dashboard: Arc<Dashboard>, settings: DashboardConfig) -> Self {
        Self {
            gate: AccessGate::new(settings, Arc::clone(&dashboard.sign_outs)),
            dashboard,
            query_slots: Semaphore::new(PAGES_MAX),
            inspection: Arc::default(),
            problems: Arc::default(),
            tasks: Mutex::default(),
            submissions: submissions::Submissions::default(),
        }
    }

    /// Returns the path without the configured prefix, which a proxy may or may not have stripped.
    pub fn path<'u>(&self, uri: &'u Uri) -> &'u str {
        match uri.path().strip_prefix(self.prefix()) {
            Some("") => "/",
            Some(path) if path.starts_with('/') => path,
            Some(_) | None => uri.path(),
        }
    }

    fn prefix(&self) -> &str {
        self.gate.settings.url.as_ref().map_or("", |url| &url.prefix)
    }

    pub async fn handle_request(&self, peer: IpAddr, request: Request<Incoming>) -> HttpReply {
        let (head, body) = request.into_parts();
        if !self.gate.is_addressed(&head.headers) {
            return HttpReply::text(
                StatusCode::MISDIRECTED_REQUEST,
                "unknown host name: set url in [dashboard] to this address",
            );
        }
        if self.gate.find_session(&head.headers).is_some() {
            Box::pin(sign_outs::read_once(&self.dashboard)).await;
        }
        let deployment = self.dashboard.deployment();
        let mut visit = Visit::new(self, &deployment, peer, &head);
        let reply = match head.method {
            Method::GET | Method::HEAD => self.show(&visit).await,
            Method::POST => {
                let Ok(form) = Limited::new(body, FORM_BYTES_MAX).collect().await else {
                    return HttpReply::text(
                        StatusCode::PAYLOAD_TOO_LARGE,
                        "the form is too large or incomplete",
                    );
                };
                visit.add_form(&form.to_bytes());
                return self.perform_action(&visit, self.gate.is_same_origin(&head.headers)).await;
            }
            _ => HttpReply::text(StatusCode::METHOD_NOT_ALLOWED, "use GET or POST")
                .with_header(ALLOW, "GET, HEAD, POST"),
        };
        match visit.preference_cookie() {
            Some(cookie) => reply.with_header(SET_COOKIE, &cookie),
            None => reply,
        }
    }

    /// Routes a GET. Pages that are served from memory return at once, and the others wait for a slot.
    async fn show(&self, visit: &Visit<'_>) -> HttpReply {
        if let Some(file) = frame::serve_asset(visit.page) {
            return file;
        }
        if let ("login", Some(code)) = (visit.page, visit.field("code")) {
            return login::follow_link(visit, code);
        }
        if let Err(refusal) = visit.visitor {
            return login::render_form(visit, refusal);
        }
        if matches!(visit.page, "" | "live" | "doctor") {
            problems::refresh(visit).await;
        }

        // A path is `/PAGE` or `/PAGE/SUBJECT`, as in `/conflict/3`. The empty page is the overview.
        let page = match (visit.page, visit.subject.is_some()) {
            ("", false) => return overview::show(visit),
            ("live", false) => return overview::serve_live_values(visit),
            ("history", false) => return charts::serve_points(visit),
            ("doctor", false) => return doctor::show(visit),
            ("login" | "logout", false) => return HttpReply::see_other(&visit.link("", &[])),
            ("task", true) => {
                return task::show(visit).unwrap_or_else(|failure| frame::failure(visit, &failure));
            }
            ("events", false) => events::show(visit).boxed(),
            ("event", _) => event::show(visit).boxed(),
            ("search", false) => search::show(visit).boxed(),
            ("dead", false) => dead::list(visit).boxed(),
            ("delivery", true) => dead::show_delivery(visit).boxed(),
            ("conflicts", false) => conflicts::list(visit).boxed(),
            ("conflict", true) => conflicts::show(visit).boxed(),
            ("reconcile", false) => reconcile::show(visit).boxed(),
            ("flow", false) => flow::show(visit).boxed(),
            ("effects", false) => effects::show(visit).boxed(),
            ("audit", false) => audit::show(visit).boxed(),
            _ => return frame::failure(visit, &visit.not_found()),
        };

        // Tests make a read fail with the parameter `read_fault`. It has no effect in other builds.
        self.with_slot(visit, with_read_fault(visit.field("read_fault"), page).boxed()).await
    }

    /// Routes a POST, after checking its user, its origin and the user's permission.
    async fn perform_action(&self, visit: &Visit<'_>, is_same_origin: bool) -> HttpReply {
        let forbidden =
            |english, chinese| frame::failure(visit, &visit.failure(StatusCode::FORBIDDEN, english, chinese));
        if let (Err(refusal), false) = (&visit.visitor, visit.page == "login") {
            return login::render_form(visit, *refusal);
        }
        if !is_same_origin && !visit.is_authenticated_by(AuthMethod::Bearer) {
            return forbidden(
                "The request did not come from a page of this dashboard. Behind a proxy, set url in \
                 [dashboard] to the address that browsers use.",
                "请求不是来自本仪表盘的页面。若经过代理，请把浏览器看到的地址写入 [dashboard] 的 url。",
            );
        }

        let action = match visit.page {
            "login" => return login::sign_in(visit),
            "logout" => return Box::pin(login::sign_out(visit)).await,
            _ if !visit.may_act() => {
                return forbidden(
                    "Only operators can make changes, and only if the dashboard is not readonly.",
                    "只有操作员可以操作；只读仪表盘上任何人都不能操作。",
                );
            }
            "dead" => dead::act(visit).boxed(),
            "event" => event::replay(visit).boxed(),
            "events" => act::retry(visit).boxed(),
            "worker-task" => worker_task::mark_done(visit).boxed(),
            "flow" => act::set_paused(visit).boxed(),
            "effects" => effects::act(visit).boxed(),
            "conflict" => conflicts::resolve(visit).boxed(),
            "reconcile" => reconcile::run(visit).boxed(),
            "task" => {
                return task::stop(visit).await.unwrap_or_else(|failure| frame::failure(visit, &failure));
            }
            _ => return frame::failure(visit, &visit.not_found()),
        };
        self.submissions.run_once(visit, self.with_slot(visit, action)).await
    }

    /// Runs a page that queries a database, within `PAGES_MAX` and `PAGE_WITHIN`, and renders its failure.
    async fn with_slot(&self, visit: &Visit<'_>, page: BoxFuture<'_, PageResult>) -> HttpReply {
        let answer = timeout(PAGE_WITHIN, async {
            let _slot = self.query_slots.acquire().await;
            page.await
        });
        let late = |_| -> Result<HttpReply, PageError> {
            Err(visit.failure(
                StatusCode::GATEWAY_TIMEOUT,
                "The request timed out. Check the Audit page to see whether the action was carried out.",
                "未能及时得到响应。操作是否已执行，请查看审计记录。",
            ))
        };
        answer.await.unwrap_or_else(late).unwrap_or_else(|failure| frame::failure(visit, &failure))
    }
}
