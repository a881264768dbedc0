//! Which requests go through a proxy, and what the proxy receives.

use super::super::wire_tests::{Earlier, http, run, serve};
use super::*;

/// `variables` is a list such as `A=1 B=2`.
fn behind(variables: &str, url: &str) -> Options {
    let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
    let proxies = Proxies::from_variables(&pairs.map(|(name, value)| (name.into(), value.into())).collect());
    Options { proxies, allowed: vec!["127.0.0.1".parse().unwrap()], ..options(url) }
}

/// Nothing is resolved or connected here: the addresses stand for an answer of DNS.
#[tokio::test]
async fn variables_and_addresses_decide_the_route() {
    const PUBLIC: &str = "172.32.0.1";
    for (variables, host, addresses, wanted) in [
        ("HTTPS_PROXY=b:2 https_proxy=a", "a.test", PUBLIC, "a:1080 of https_proxy"),
        ("HTTPS_PROXY=http://me:s3cret@b:2/ https_proxy=", "a.test", PUBLIC, "b:2 of HTTPS_PROXY"),
        ("http_proxy=a", "a.test", PUBLIC, "direct"),
        ("https_proxy=a NO_PROXY=x,.A.test", "b.a.test:8443", PUBLIC, "direct"),
        ("https_proxy=a no_proxy=a.test NO_PROXY=*", "ba.test", PUBLIC, "a:1080"),
        ("https_proxy=a no_proxy=172.32.0.0/16", PUBLIC, PUBLIC, "direct"),
        ("https_proxy=a no_proxy=*", PUBLIC, PUBLIC, "direct"),
        ("https_proxy=socks5://a", "a.test", "127.0.0.1 ::1", "direct"),
        ("https_proxy=a", "a.test", "172.32.0.1 10.0.0.1", "10.0.0.1 is not public"),
        ("https_proxy=socks5://me:s3cret@a", "a.test", PUBLIC, "https_proxy is not a supported"),
        ("https_proxy=s3cret:1/x@a", "a.test", PUBLIC, "https_proxy is not a supported"),
        ("https_proxy=s3cret:1?x@a", "a.test", PUBLIC, "https_proxy is not a supported"),
    ] {
        let options = behind(variables, &format!("https://{host}"));
        let host = Host::new(&options.url, &options).await.unwrap();
        let found = match host.route(
            addresses.split(' ').map(|it| std::net::SocketAddr::new(it.parse().unwrap(), 443)).collect(),
        ) {
            Ok((_, proxy)) => proxy.map_or("direct".into(), ToString::to_string),
            Err(failure) => failure.to_string(),
        };
        assert!(found.contains(wanted), "{variables}: {found}");
        let shown = format!("{found} {options:?}");
        assert!(!shown.contains("s3cret") && !shown.contains("bWU6"), "{shown}");
    }
}

#[tokio::test]
async fn only_a_request_that_the_proxy_may_have_forwarded_is_in_doubt() {
    const TOKEN: &str = "bWU6czNAY3JldA==";
    let page = |status| http(status, "", format!("You sent {TOKEN}").as_bytes());
    for (scheme, answer, allowed, wanted) in [
        ("http", http(204, "", b""), true, ["Confirmed", "204"]),
        ("http", page(407), true, ["Refused", "password in http_proxy"]),
        ("http", page(502), true, ["Failed", "502, retry_after: None, kind: InDoubt"]),
        ("http", page(200), false, ["Unroutable", "cannot use the proxy"]),
        ("https", page(407), true, ["Refused", "password in https_proxy"]),
        ("https", page(502), true, ["Refused", "the proxy answered 502"]),
        ("https", b"SSH-2.0\r\n\r\n".into(), true, ["Refused", "not HTTP"]),
        ("https", format!("{TOKEN}\r\n\r\n").into(), true, ["Refused", "not HTTP"]),
        ("https", page(200), true, ["Refused", "corrupt message"]),
        (
            "https",
            b"HTTP/1.0 200 Connection established\n\nno TLS".into(),
            true,
            ["Refused", "corrupt message"],
        ),
    ] {
        let (address, mut heads) = serve(answer).await;
        let mut options =
            behind(&format!("{scheme}_proxy=me:s3%40cret@{address}"), &format!("{scheme}://a.test/in?x"));
        options.proxies.trusted = true;
        options.allowed.retain(|_| allowed);

        let outcome = format!("{:?}", run(options, Earlier(None)).await);

        assert!(
            outcome.starts_with(wanted[0]) && outcome.contains(wanted[1]) && !outcome.contains(TOKEN),
            "{outcome}"
        );
        let head = heads.try_recv().unwrap_or_default();
        let line = if scheme == "http" { "POST http://a.test/in?x " } else { "CONNECT a.test:443 " };
        assert_eq!(
            head.starts_with(line) && head.contains(&format!("Proxy-Authorization: Basic {TOKEN}\r\n")),
            allowed,
            "{head}"
        );
    }
}
