//! Makes a form act once, even if a double click or a browser's retry sends it again.
//!
//! Each rendering of a form has a random id. A request that equals an earlier one, including that id, gets the earlier
//! redirect and changes nothing. A request that failed or only rendered a page can be repeated.

use std::collections::VecDeque;
use std::sync::{Arc, Mutex};

use base64::Engine;
use base64::prelude::BASE64_URL_SAFE_NO_PAD;
use hyper::header::LOCATION;
use maud::{Markup, html};
use tokio::sync::OnceCell;

use super::visit::Visit;
use crate::lock;
use crate::reply::HttpReply;

const FORM_ID: &str = "form_id";
/// Number of recent requests that are remembered.
const SUBMISSIONS_MAX: usize = 1000;

/// The address to which a request has redirected.
type Redirect = Arc<OnceCell<String>>;

/// The digests of the recent requests, oldest first.
#[derive(Default)]
pub struct Submissions(Mutex<VecDeque<([u8; 32], Redirect)>>);

/// Renders the hidden field that identifies one rendering of a form.
pub fn render_form_id() -> Markup {
    html! { input type="hidden" name=(FORM_ID) value=(BASE64_URL_SAFE_NO_PAD.encode(uuid::Uuid::new_v4().as_bytes())); }
}

impl Submissions {
    /// Runs `action`, unless an equal request has done so. Waits for an equal request that is still running.
    pub async fn run_once(&self, visit: &Visit<'_>, action: impl Future<Output = HttpReply>) -> HttpReply {
        if visit.field(FORM_ID).is_none() {
            return action.await;
        }

        let redirect = self.find_or_add(visit.digest());
        let link = redirect.get_or_try_init(|| async {
            let reply = action.await;
            let link = reply.0.headers().get(LOCATION).and_then(|link| link.to_str().ok()).map(str::to_owned);
            link.ok_or(reply)
        });
        match link.await {
            Ok(link) => HttpReply::see_other(link),
            Err(page) => page,
        }
    }

    fn find_or_add(&self, digest: [u8; 32]) -> Redirect {
        let mut recent = lock(&self.0);
        if let Some((_, redirect)) = recent.iter().find(|(known, _)| *known == digest) {
            return Arc::clone(redirect);
        }
        if recent.len() == SUBMISSIONS_MAX {
            recent.pop_front();
        }
        let redirect = Redirect::default();
        recent.push_back((digest, Arc::clone(&redirect)));
        redirect
    }
}
