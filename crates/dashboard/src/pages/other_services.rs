//! Points to the services in `[database.NAME]`. Their dead letters and conflicts are in their own databases, so no page
//! of this dashboard can show or change them.

use consign_config::{DashboardConfig, PublicUrl};
use maud::{Markup, html};

use super::parts::text;
use super::visit::Visit;

/// Links to a page of another service's dashboard, or names the service if its address is not known. The page must be
/// a list: the address comes from a config file, and is not certain enough for a record's id.
pub fn render_link(visit: &Visit<'_>, service: &str, page: &str) -> Markup {
    let theirs = visit.config.neighbours.get(service).and_then(|it| it.config().ok()??.dashboard);
    let Some(address) = theirs.and_then(|theirs| address(&visit.site.gate.settings, &theirs)) else {
        let line =
            visit.say(format!("Handle it in service {service}."), format!("请在 {service} 服务中处理。"));
        return text(line.as_str());
    };
    let label =
        visit.say(format!("Open the dashboard of service {service}"), format!("打开 {service} 服务的仪表盘"));
    html! { a href={ (address) "/" (page) } rel="noreferrer" { (label) } }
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
