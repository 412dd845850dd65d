//! The page at `/` in a browser, and requests from pages of other origins.

use crate::console::browser::Browser;
use crate::harness::{Cluster, eventually, request, trandb};
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::TcpListener;

/// Markup and a line break, which would be harmful unless they are treated as plain text.
const KEY: &str = "<img src=x onerror=alert(1)>\n'\"&../..";

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_page_shows_the_cluster_and_writes_keys() {
    let mut cluster = Cluster::start(3, &["--partitions", "4", "--zone", "west"]);
    let client = cluster.client();
    client.put(KEY, "<b>bold</b>").expect("is written");
    let mut browser = Browser::open(&format!("http://{}/", cluster.nodes[0].ports.http));

    browser.wait("document.querySelectorAll('#nodes tbody tr.up').length === 3");
    browser.wait("document.querySelectorAll('#map li').length === 4");
    browser.wait("document.querySelectorAll('#map .headless').length === 0");
    browser.wait("document.querySelector('#health').textContent === 'Ready'");

    // A key that another client has written appears in the list, as plain text.
    browser.wait("document.querySelectorAll('#entries li').length === 1");
    assert_eq!(browser.run("document.querySelector('#entries button').dataset.key"), KEY);
    browser.run("document.querySelector('#entries button').click()");
    browser.wait("document.querySelector('#value').value === '<b>bold</b>'");
    browser.fill("#value", "changed <i>there</i>");
    browser.run("document.querySelector('#save').click()");
    browser.wait("document.querySelector('#said').textContent === 'Saved'");
    let value = client.get(KEY).expect("is read").expect("is there").value;
    assert_eq!(value, &b"changed <i>there</i>"[..]);

    // Another client has changed the key first, so its value is not overwritten.
    client.put(KEY, "theirs").expect("is written");
    browser.fill("#value", "ours");
    browser.run("document.querySelector('#save').click()");
    browser
        .wait("document.querySelector('#said').textContent.startsWith('Not applied: the key was modified')");
    assert_eq!(client.get(KEY).expect("is read").expect("is there").value, &b"theirs"[..]);

    browser.click("#new");
    browser.fill("#key", "by/page");
    browser.fill("#value", "new");
    browser.run("document.querySelector('#save').click()");
    browser.wait("document.querySelectorAll('#entries li').length === 2");
    assert_eq!(client.get("by/page").expect("is read").expect("is there").value, &b"new"[..]);

    // Each node leads some partitions, and reports their key counts to the others.
    let held =
        "[...document.querySelectorAll('#figures div')].some((figure) => figure.innerText === 'Keys\\n2')";
    browser.wait(held);

    let backups = tempfile::tempdir().expect("a folder");
    crate::backups::cli(&cluster, &format!("backup create {}", backups.path().display()));
    browser.run("document.querySelector('#operations').open = true");
    browser.wait("document.querySelector('#zones').innerText.split('west').length === 4");
    browser.wait("document.querySelector('#work').innerText.includes('succeeded: full backup 1')");

    cluster.nodes[2].kill9();
    browser.wait("document.querySelectorAll('#nodes tbody tr.up').length === 2");
    browser.wait("document.querySelector('#nodes tbody tr:not(.up) .number').textContent === '0'");
    browser.wait("document.querySelectorAll('#map .headless').length === 0");

    // Without a quorum, the leaders still count the attempts to write.
    cluster.nodes[1].kill9();
    browser.wait("cluster.view.health.partitions.reads_and_writes === 0");
    browser.run("cluster.history = []");
    let attempts: Vec<_> = (0..16)
        .map(|key| format!("/keys/{key}"))
        .map(|path| {
            let addr = cluster.nodes[0].ports.http.clone();
            std::thread::spawn(move || {
                request(&addr, "PUT", &path, &[], b"lost").map(|answer| answer.status).ok()
            })
        })
        .collect();
    browser.wait("cluster.history.length > 3");
    assert_eq!(browser.run("cluster.history.some(({ writes }) => writes > 0)"), false);

    cluster.nodes[0].kill9();
    assert!(attempts.into_iter().all(|attempt| attempt.join().expect("does not panic") != Some(200)));
    browser.wait_text("#figures", "Nodes up\n?");
    assert_eq!(browser.faults(), [] as [String; 0]);
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_page_has_keyspaces_and_keeps_expiry_times() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    assert_eq!(
        trandb(&node.ports.native, &["keyspace", "create", "cache", "--keys", "bytes", "--ttl", "1h"]).0,
        0
    );
    let mut client = node.client();
    client.set_keyspace("cache");
    client.put("session", "old").expect("is written");
    client.put(b"\xff", "binary").expect("is written");
    let stored = || client.get("session").expect("is read").expect("is there");
    let expiry_ms = || stored().ends.map(trandb_client::Timestamp::millis);
    let before = expiry_ms();

    let mut browser = Browser::open(&format!("http://{}/", node.ports.http));
    browser.wait("document.querySelector('#keyspace').options.length === 2");
    browser.run("{ const list = document.querySelector('#keyspace'); list.value = 'cache'; list.dispatchEvent(new Event('change')); }");
    browser.wait("document.querySelector('#entries').textContent === 'session(base64) /w=='");
    browser.run("document.querySelector('#entries button').click()");
    browser.wait("document.querySelector('#about').textContent.includes(', expires ')");
    for (ttl, value, expected) in
        [(None, "kept", before), (Some("0"), "for ever", None), (None, "still", None)]
    {
        browser.fill("#value", value);
        if let Some(ttl) = ttl {
            browser.fill("#ttl", ttl);
        }
        browser
            .run("document.querySelector('#said').textContent = ''; document.querySelector('#save').click()");
        browser.wait("document.querySelector('#said').textContent === 'Saved'");
        assert_eq!((stored().value, expiry_ms()), (value.into(), expected));
    }
    assert_eq!(browser.faults(), [] as [String; 0]);
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn a_page_of_another_site_can_do_nothing() {
    let cluster = Cluster::single(&["--partitions", "4"]);
    let node = &cluster.nodes[0];
    assert_eq!(node.http("PUT", "/keys/secret", &[], b"1").status, 200);
    let mut browser = Browser::open(&format!("http://{}/", foreign_page()));
    let http = &node.ports.http;
    let write = json!({ "ops": [{ "op": "put", "key": "planted", "value": "1" }] }).to_string();
    // A plain-text request has no CORS preflight, so only the node can reject it.
    let sent = browser.run(&format!(
        "fetch('http://{http}/batch', {{ method: 'POST', mode: 'no-cors', body: {write:?} }}).then(() => 'sent', () => 'kept from it')"
    ));
    assert_eq!(sent, "kept from it");
    assert_eq!(node.http("GET", "/keys/planted", &[], b"").status, 404);
    let read = browser.run(&format!(
        "fetch('http://{http}/keys/secret').then((answer) => answer.text(), () => 'kept from it')"
    ));
    assert_eq!(read, "kept from it");

    // Navigation from another origin still works.
    browser.run(&format!("location.href = 'http://{http}/'; 0"));
    let title = eventually("the page that the link leads to", || match browser.run("document.title") {
        Value::String(title) if !title.is_empty() => Ok(title),
        other => Err(other),
    });
    assert_eq!(title, "TranDB");
}

/// Serves an empty page on a separate port until the test ends.
fn foreign_page() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").expect("loopback has free ports");
    let addr = listener.local_addr().expect("is bound").to_string();
    std::thread::spawn(move || {
        for stream in listener.incoming() {
            let Ok(mut stream) = stream else { return };
            let _ = stream.read(&mut [0; 4096]);
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-type: text/html\r\ncontent-length: 1\r\n\r\n.");
        }
    });
    addr
}
