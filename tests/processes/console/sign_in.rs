//! Signing in and out, and what the page keeps of a session that has ended.

use crate::console::browser::Browser;
use crate::harness::{Cluster, Node, Ports, eventually, trandb};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::process::Command;

const PASSWORD: &str = "correct horse";

/// Occurs in every key, value and statement of the first user.
const SECRET: &str = "classified";

const SHOWS_FORM: &str = "document.querySelector('#sign-in').checkVisibility()";

pub(super) fn sign_in(browser: &mut Browser, user: &str, password: &str) {
    browser.wait(SHOWS_FORM);
    browser.fill("#user", user);
    browser.fill("#password", password);
    browser.click("#sign-in button");
    browser.wait(&format!("document.querySelector('#account').textContent === '{user}'"));
}

fn show_secrets(browser: &mut Browser) {
    browser.open_key(SECRET);
    browser.run_sql("run", &format!("SELECT '{SECRET}'"));
    browser.wait_text("#results", SECRET);
    browser.fill("#value", &format!("{SECRET} edit"));
}

fn assert_forgotten(browser: &mut Browser) {
    let fields = "[...document.querySelectorAll('input, textarea')].map(({ value }) => value)";
    let page = browser.run(&format!("document.body.outerHTML + {fields}"));
    assert!(!page.as_str().expect("is text").contains(SECRET));
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_page_forgets_its_user_however_the_session_ends() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let node = &cluster.nodes[0];
    cluster.client().put(SECRET, SECRET).expect("is written");
    let ada = format!("Basic {}", BASE64_STANDARD.encode(format!("ada:{PASSWORD}")));
    let put_user = |name: &str, user: Value| {
        let path = format!("/admin/users/{name}");
        assert_eq!(
            node.http("PUT", &path, &[("authorization", &ada)], user.to_string().as_bytes()).status,
            204
        );
    };

    // The first user ends the access of a page that has not signed in.
    let url = format!("http://{}/", node.ports.http);
    let browser = &mut Browser::open(&url);
    show_secrets(browser);
    put_user("ada", json!({ "password": PASSWORD, "roles": ["admin"] }));
    put_user("guest", json!({ "password": PASSWORD, "roles": [] }));
    browser.wait(SHOWS_FORM);
    assert_forgotten(browser);
    let described = node.http("GET", "/session", &[("authorization", &ada)], b"").json();
    assert_eq!((&described["user"], &described["method"]), (&json!("ada"), &json!("header")));

    (0..3).for_each(|_| browser.press_escape());
    assert_eq!(browser.run("document.body.innerText.includes('keys')"), false);
    browser.fill("#user", "ada");
    browser.fill("#password", "wrong horse");
    browser.click("#sign-in button");
    browser.wait_text("#refused", "invalid user name or password");
    sign_in(browser, "ada", PASSWORD);
    assert_eq!(browser.run("document.cookie"), "", "no script reads it");

    browser.go(&url);
    browser.wait_text("#account", "ada");
    browser.wait("document.querySelector('#sign-out').checkVisibility()");

    // Signing out in one tab empties the other, even while the node cannot be told.
    show_secrets(browser);
    browser.block(&["*/session"]);
    let first_tab = browser.open_tab(&url);
    browser.wait_text("#account", "ada");
    browser.block(&["*/session"]);
    browser.click("#sign-out");
    browser.wait_text("#lost", "The node has not confirmed the sign-out");
    browser.close_tab(first_tab);
    browser.wait_text("#lost", "The node has not confirmed the sign-out");
    assert_forgotten(browser);
    browser.go(&url);
    browser.wait_text("#lost", "The node has not confirmed the sign-out");
    let cookie = browser.cookies()[0].clone();
    browser.block(&[]);
    browser.wait(SHOWS_FORM);
    let cookie = ["name", "value"].map(|part| cookie[part].as_str().expect("is text")).join("=");
    assert_eq!(node.http("GET", "/session", &[("cookie", &cookie)], b"").status, 401);

    // The cookie comes to name another user, without any 401.
    sign_in(browser, "ada", PASSWORD);
    show_secrets(browser);
    let guest = json!({ "user": "guest", "password": PASSWORD }).to_string();
    browser.run(&format!("fetch('/session', {{ method: 'POST', body: {guest:?} }})"));
    browser.wait_text("#account", "guest");
    browser.wait_text("#none", "permission denied");
    assert_forgotten(browser);

    put_user("guest", json!({ "password": "another horse" }));
    browser.wait_text("#refused", "Your session has ended");

    // Twelve hours pass while the node is out of reach, and the browser drops the cookie.
    sign_in(browser, "ada", PASSWORD);
    show_secrets(browser);
    browser.block(&["*/session", "*/healthz"]);
    browser.run("{ const now = Date.now; let hours = 0; Date.now = () => now() + 3600e3 * hours; setInterval(() => { hours += 12; }, 500); }");
    browser.wait_text("#lost", "The session has ended");
    assert_forgotten(browser);
    browser.drop_cookies();
    browser.block(&[]);
    browser.wait(SHOWS_FORM);
    assert_eq!(browser.questions(), [] as [String; 0], "an unsaved edit does not keep a session");
    assert_eq!(browser.faults(), [] as [String; 0]);
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_page_works_with_tls() {
    let folder = tempfile::tempdir().expect("a folder");
    let [certs, user] = ["certs", "user.json"].map(|name| folder.path().join(name).display().to_string());
    for client in [&[][..], &["--client", "carl"]] {
        assert_eq!(trandb("localhost", &[&["cert", "create", "--dir", &certs], client].concat()).0, 0);
    }
    let options = ["--tls-dir", &certs, "--partitions", "1"].map(str::to_owned);
    let optional = vec![("TRANDB_TLS__CLIENTS", "optional".to_owned())];
    let node = Node::start_by(Vec::new(), folder.path(), Ports::free(1).remove(0), &options, optional);
    let run = |arguments: &[&str]| trandb(&node.ports.native, &[arguments, &["--tls-dir", &certs]].concat());
    eventually("a node that is ready", || match run(&["health"]) {
        (0, ..) => Ok(()),
        (_, _, error) => Err(error),
    });
    let shell = |command: &str| {
        let output = Command::new("sh").args(["-c", command]).current_dir(folder.path()).output();
        String::from_utf8(output.expect("there is a shell").stdout).expect("is text")
    };

    let url = format!("https://{}/", node.ports.http);
    let browser = &mut Browser::open_with_any_certificate(&url);
    browser.wait(&format!("document.querySelector('#nodes a').href === '{url}'"));
    let suggested = browser.run("[...document.querySelectorAll('#copies code')].slice(0, 2).map((line) => line.innerText).join(' && ')");
    assert!(shell(suggested.as_str().expect("is text")).ends_with("world"), "{suggested}");
    browser.open_key("hello");

    let carl = format!(
        "curl -s --cacert certs/ca.pem --cert certs/clients/carl/client.pem --key certs/clients/carl/client.key {url}"
    );
    std::fs::write(&user, json!({ "password": PASSWORD, "roles": ["admin"], "external": true }).to_string())
        .expect("is written");
    assert_eq!(shell(&format!("{carl}admin/users/carl -X PUT --data @user.json")), "");
    let described: Value = serde_json::from_str(&shell(&format!("{carl}session"))).expect("is JSON");
    assert_eq!((&described["user"], &described["method"]), (&json!("carl"), &json!("certificate")));

    sign_in(browser, "carl", PASSWORD);
    assert_eq!(browser.cookies()[0]["secure"], true);
    browser.wait_text("#copies", "--tls-dir certs --user carl put hello world");
    browser.click("#sign-out");
    browser.wait(SHOWS_FORM);
    assert_eq!(browser.faults(), [] as [String; 0]);
}
