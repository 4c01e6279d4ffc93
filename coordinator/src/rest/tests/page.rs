//! The dashboard is served alongside the API.

use flott_schema::security::Token;

use super::cluster::{Cluster, options};
use crate::rest::RestOptions;

#[tokio::test]
async fn the_page_is_there_for_everybody_and_runs_nothing_inline() {
    let token = Token::new("correct-horse").unwrap();
    let cluster = Cluster::start(RestOptions { token, ..options() }).await;
    assert_eq!(cluster.call("GET", "/overview").await.status, 401);
    let page = cluster.call("GET", "/").await;
    assert_eq!(page.status, 200, "{page:?}");
    assert!(page.head.contains("content-type: text/html"), "{}", page.head);
    let policy = page.head.lines().find(|line| line.starts_with("content-security-policy:")).unwrap();
    assert!(policy.contains("default-src 'none'") && !policy.contains("unsafe"), "{policy}");
    // Every script has a URL, and every URL is relative to the page.
    assert!(
        page.body.matches("<script").count()
            == page.body.matches("<script type=\"module\" crossorigin src=").count()
    );
    for at in page.body.match_indices("src=\"").chain(page.body.match_indices("href=\"")) {
        let address = page.body[at.0..].split('"').nth(1).unwrap();
        let name = address.strip_prefix("./").unwrap_or_else(|| panic!("{address} leads elsewhere"));
        let file = cluster.call("GET", &format!("/{name}")).await;
        assert!(file.status == 200 && file.body.len() > 100, "{address}: {}", file.head);
        assert!(file.head.contains("content-security-policy"), "{}", file.head);
    }
}

#[tokio::test]
async fn a_browser_that_has_the_page_is_told_so() {
    let cluster = Cluster::start(options()).await;
    let first = cluster.call("GET", "/page.js").await;
    let tag = first.head.lines().find_map(|line| line.strip_prefix("etag: ")).unwrap().replace("w/", "W/");
    let again = cluster.send("GET", "/page.js", &[("if-none-match", &tag)], b"").await;
    assert_eq!((again.status, again.body.as_str()), (304, ""));
    let other = cluster.send("GET", "/page.js", &[("if-none-match", "W/\"0\"")], b"").await;
    assert_eq!((other.status, other.body == first.body), (200, true));
}

#[tokio::test]
async fn the_page_comes_with_the_licences_of_its_libraries() {
    let cluster = Cluster::start(options()).await;
    let notices = cluster.call("GET", "/notices.txt").await.body;
    for part in ["preact", "@dagrejs/dagre", "@dagrejs/graphlib", "Permission is hereby granted"] {
        assert!(notices.contains(part), "{part}: {notices}");
    }
}

#[tokio::test]
async fn the_page_lies_below_the_prefix() {
    let cluster = Cluster::start(RestOptions { url_prefix: "/flott/".into(), ..options() }).await;
    assert_eq!(cluster.call("GET", "/flott/").await.status, 200);
    assert_eq!(cluster.call("GET", "/flott/page.css").await.status, 200);
    let beside = cluster.call("GET", "/flott").await;
    assert!(beside.status == 308 && beside.head.contains("location: flott/"), "{}", beside.head);
    assert_eq!(cluster.call("GET", "/").await.status, 404);
    assert_eq!(cluster.call("POST", "/flott/").await.status, 404);
}

#[tokio::test]
async fn a_browser_is_led_from_a_proxy_to_the_coordinator() {
    let token = Token::new("correct-horse").unwrap();
    let cluster = Cluster::start(RestOptions { token, url_prefix: "/flott/".into(), ..options() }).await;
    let page = cluster.send("GET", "/flott/direct/", &[("host", "node-7:4711")], b"").await;
    assert!(page.status == 200 && page.body.contains("\"0; url=http://node-7:4711/flott/\""), "{page:?}");
    assert_eq!(cluster.send("GET", "/flott/direct", &[("host", "a\"><b>")], b"").await.status, 400);
}
