use std::path::Path;

use consign_config::{Config, Environment, Secret};
use hyper::header::HeaderName;

use super::*;

const SECRET: &str = "0123456789abcdef";
const HERE: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

fn gate(keys: &str) -> AccessGate {
    let text = format!("[store]\nurl = \"sqlite:points.db\"\n[dashboard]\n{keys}");
    AccessGate::new(
        Config::read("consign.toml", &text, Path::new(""), &Environment::default())
            .unwrap()
            .dashboard
            .unwrap(),
        Arc::default(),
    )
}

fn guarded(secret: &str) -> AccessGate {
    let mut gate = gate("");
    gate.settings.local_token = None;
    gate.settings.tokens.push(Token {
        name: "wall".into(),
        secret: Secret::new(secret),
        permission: Permission::Viewer,
    });
    gate
}

fn headers(lines: &[(&'static str, &str)]) -> HeaderMap {
    lines.iter().map(|(name, value)| (HeaderName::from_static(name), value.parse().unwrap())).collect()
}

#[test]
fn only_the_exact_bearer_token_is_accepted() {
    let gate = guarded(SECRET);
    let gets_in = |shown: &str| gate.identify_visitor(HERE, &headers(&[("authorization", shown)])).is_ok();

    for shown in [
        "",
        "Bearer",
        "Bearer ",
        SECRET,
        "Bearer 0123456789abcdeF",
        "Bearer 0123456789abcdef0",
        "é",
        "Basic 0123456789abcdef",
    ] {
        assert!(!gets_in(shown), "{shown:?}");
    }
    assert!(gets_in("Bearer 0123456789abcdef") && gets_in("bearer 0123456789abcdef"));
}

#[tokio::test(start_paused = true)]
async fn an_address_that_guesses_tokens_is_blocked_for_a_minute() {
    let gate = guarded(SECRET);
    for _ in 0..GUESSES.0 {
        assert_eq!(gate.find_token(HERE, "wrong").err(), Some(AuthRefusal::Unknown));
    }

    assert_eq!(gate.find_token(HERE, SECRET).err(), Some(AuthRefusal::TooManyGuesses));
    assert!(gate.find_token([127, 0, 0, 2].into(), SECRET).is_ok());
    tokio::time::advance(GUESSES.1).await;
    assert!(gate.find_token(HERE, SECRET).is_ok());
}

#[test]
fn a_session_is_valid_in_every_process_until_it_expires_or_its_token_changes() {
    let token = &guarded(SECRET).settings.tokens[0];
    let name = guarded(SECRET).session_cookie(&HeaderMap::new());
    let holds = |secret, session: &str| {
        guarded(secret)
            .identify_visitor(HERE, &headers(&[("cookie", &format!("a=é; {name}={session}"))]))
            .is_ok()
    };
    let fresh = sign_session(token, &name, SessionId::new(unix_time() + SESSION));

    assert!(holds(SECRET, &fresh));
    assert!(!holds("another-token-by-now", &fresh));
    assert!(!holds(SECRET, &format!("9{fresh}")), "a session's expiry time cannot be changed");
    assert!(!holds(SECRET, &sign_session(token, &name, SessionId::new(unix_time()))));
}

#[test]
fn user_and_group_headers_are_trusted_only_from_the_proxy() {
    let gate = gate("proxy = { from = [\"10.1.0.0/24\"], operators = [\"sre\"] }");
    let may = |peer: &str, lines: &[_]| {
        gate.identify_visitor(peer.parse().unwrap(), &headers(lines)).ok().map(|it| it.permission)
    };
    let mei = ("x-forwarded-user", "mei");
    let sre = ("x-forwarded-groups", "dev, sre");

    assert_eq!(may("10.1.0.255", &[mei, sre]), Some(Permission::Operator));
    assert_eq!(
        may("::ffff:10.1.0.7", &[mei, ("x-forwarded-groups", "sre-guests")]),
        Some(Permission::Viewer)
    );
    assert_eq!(may("10.1.0.7", &[mei, sre, ("x-forwarded-groups", "dev")]), Some(Permission::Viewer));
    for (peer, lines) in [
        ("10.1.1.0", &[mei, sre][..]),
        ("127.0.0.1", &[mei, sre]),
        ("10.1.0.7", &[sre]),
        ("10.1.0.7", &[mei, mei]),
    ] {
        assert_eq!(may(peer, lines), None, "{peer} {lines:?}");
    }
}

#[test]
fn without_tokens_only_a_scraper_is_admitted() {
    for gate in [gate(""), gate("url = \"https://ops.example.com/\"")] {
        assert_eq!(gate.identify_visitor(HERE, &HeaderMap::new()), Err(AuthRefusal::Unknown));
        assert_eq!(gate.identify_scraper(HERE, &HeaderMap::new()), Ok(None));
    }
}

#[test]
fn a_link_expires_and_is_not_a_session() {
    let gate = guarded(SECRET);
    let token = &gate.settings.tokens[0];
    let later = unix_time() + SESSION;

    assert!(matches!(gate.check_link(&sign_link(token, later)), LinkCode::Valid(_)));
    assert!(matches!(gate.check_link(&sign_link(token, unix_time())), LinkCode::Expired));
    let name = gate.session_cookie(&HeaderMap::new());
    assert!(matches!(gate.check_link(&sign_session(token, &name, SessionId::new(later))), LinkCode::Unknown));
    assert!(
        gate.find_session(&headers(&[("cookie", &format!("{name}={}", sign_link(token, later)))])).is_none()
    );
}

#[test]
fn a_session_belongs_to_one_address_even_if_another_dashboard_has_the_same_token() {
    let gate = guarded(SECRET);
    let [own, other] = ["localhost:9185", "localhost:9186"];
    let name = |host| gate.session_cookie(&headers(&[("host", host)]));
    let session = sign_session(&gate.settings.tokens[0], &name(own), SessionId::new(unix_time() + SESSION));
    let holds = |host| {
        gate.find_session(&headers(&[("host", host), ("cookie", &format!("{}={session}", name(host)))]))
            .is_some()
    };

    assert_ne!(name(own), name(other));
    assert!(holds(own) && !holds(other));
}

#[test]
fn other_hosts_and_origins_are_rejected() {
    let gate = gate("url = \"https://Ops.example.com:443/consign/\"");
    let is_addressed = |host| gate.is_addressed(&headers(&[("host", host)]));
    let is_same_origin =
        |lines: &[_]| gate.is_same_origin(&headers(&[&[("host", "ops.example.com")], lines].concat()));
    let own = ("origin", "https://ops.example.com");
    let same = ("sec-fetch-site", "same-origin");

    assert!(
        ["ops.example.com", "localhost:9185", "127.0.0.1", "[::1]:9185", "[::1]"]
            .into_iter()
            .all(is_addressed)
    );
    assert!(!["ops.example.com.evil.test", "127.0.0.1.evil.test", ""].into_iter().any(is_addressed));
    assert!(is_same_origin(&[own]) && is_same_origin(&[same]) && is_same_origin(&[own, same]));
    assert!(!is_same_origin(&[]) && !is_same_origin(&[own, ("sec-fetch-site", "same-site")]));
    for origin in
        ["null", "http://ops.example.com", "https://ops.example.com:444", "https://ops.example.com.evil.test"]
    {
        assert!(!is_same_origin(&[("origin", origin), same]), "{origin}");
    }
    assert_eq!(
        gate.format_cookie(&headers(&[own]), "a", "b", SESSION),
        "a=b; Path=/consign; Max-Age=43200; HttpOnly; SameSite=Lax; Secure"
    );
}

#[test]
fn metrics_need_a_token_under_a_name_that_the_public_dns_could_rebind() {
    let may_scrape = |gate: &AccessGate, host: &str| {
        let bearer = format!("Bearer {SECRET}");
        let headers = headers(&[("host", host), ("authorization", &bearer), ("x-forwarded-user", "ada")]);
        gate.may_scrape(gate.identify_scraper(HERE, &headers).unwrap().as_ref(), HERE, &headers)
    };
    let open = gate("url = \"https://ops.example.com\"");
    let proxied = gate("proxy = { from = [\"127.0.0.1\"] }");

    for host in [
        "10.1.2.3:9185",
        "[fd00::1]",
        "consign:9185",
        "consign.shop.svc",
        "consign.shop.svc.cluster.LOCAL.:80",
        "ops.example.com",
    ] {
        assert!(may_scrape(&open, host), "{host}");
    }
    for host in
        ["other.example", "other.example.:9185", "consign.svc.other.example", "127.0.0.1.other.example"]
    {
        assert!(!may_scrape(&open, host) && !may_scrape(&proxied, host), "{host}");
        assert!(may_scrape(&guarded(SECRET), host), "{host}");
    }
}

#[test]
fn a_session_cookie_is_secure_unless_the_browser_used_plain_http() {
    let gate = gate("url = \"https://ops.example.com\"");
    // A proxy that rewrites Host sends the same value as a browser that connects directly.
    let is_secure = |name, origin: &[_]| {
        let request = headers(&[&[("host", "10.1.2.3:9185")], origin].concat());
        gate.format_cookie(&request, name, "b", SESSION).ends_with("; Secure")
    };

    assert!(
        is_secure(SESSION_COOKIE, &[("origin", "https://ops.example.com")]) && is_secure(SESSION_COOKIE, &[])
    );
    assert!(
        !is_secure(SESSION_COOKIE, &[("origin", "http://10.1.2.3:9185")]) && !is_secure("consign_theme", &[])
    );
}
