//! The key editor and its transactions.

use crate::console::browser::Browser;
use crate::harness::Cluster;
use serde_json::json;
use std::time::Duration;
use trandb_client::blocking::Client;

/// The node's idle timeout of transactions in these tests.
const IDLE_TIMEOUT: Duration = Duration::from_secs(8);

fn value(client: &Client, key: &str) -> Option<String> {
    client.get(key).expect("is read").map(|found| String::from_utf8_lossy(&found.value).into_owned())
}

/// Waits until the editor is idle, with a message that starts like this.
fn wait_said(browser: &mut Browser, start: &str) {
    browser.wait(&format!("!editor.isBusy && find('said').textContent.startsWith({})", json!(start)));
}

fn save(browser: &mut Browser, value: &str, expected: &str) {
    browser.fill("#value", value);
    browser.click("#save");
    wait_said(browser, expected);
}

fn save_new(browser: &mut Browser, key: &str, value: &str, expected: &str) {
    browser.click("#new");
    browser.fill("#key", key);
    save(browser, value, expected);
}

fn end_transaction(browser: &mut Browser, button: &str, expected: &str) {
    browser.click(button);
    browser.wait_text("#transaction-state", expected);
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn the_editor_reports_true_outcomes_and_asks_before_a_loss() {
    let cluster = Cluster::single(&["--partitions", "2"]);
    let client = cluster.client();
    for key in ["a", "b"] {
        client.put(key, "old").expect("is written");
    }
    client.put("binary", &b"\xff\x00"[..]).expect("is written");
    let browser = &mut Browser::open(&format!("http://{}/", cluster.nodes[0].ports.http));

    browser.open_key("a");
    browser.fill("#value", "edited");
    browser.agrees = false;
    for control in ["[data-key=b]", "#new", "#delete"] {
        browser.click(control);
    }
    assert_eq!(
        browser.questions(),
        ["Discard your unsaved changes?", "Discard your unsaved changes?", "Delete a?"]
    );
    assert_eq!(browser.run("[find('name').textContent, find('value').value]"), json!(["a", "edited"]));
    assert_eq!(value(&client, "a").as_deref(), Some("old"));
    browser.agrees = true;

    browser.lose_next_reply("/batch");
    save(browser, "stored", "Outcome unknown");
    assert_eq!(value(&client, "a").as_deref(), Some("stored"));

    browser.open_key("b");
    browser.resend_next_request("/batch");
    save(browser, "sent twice", "Saved");
    browser.run("find('delete').click(), find('delete').click()");
    wait_said(browser, "Deleted b");
    assert_eq!(value(&client, "b"), None);

    let long = "k".repeat(1100);
    save_new(browser, &long, "cut", "Not applied");
    browser.wait_text("#said", "the limit is 1024");
    assert_eq!(value(&client, &long[..1024]), None);

    // Ctrl+Enter submits the form even while Save is disabled.
    browser.open_key("binary");
    browser.run("find('editor').requestSubmit()");
    browser.wait("!editor.isBusy");
    assert_eq!(client.get("binary").expect("is read").expect("is there").value, &b"\xff\x00"[..]);
    assert_eq!(browser.faults(), [] as [String; 0]);
}

#[test]
#[ignore = "ci/console: needs Chromium"]
fn a_transaction_commits_all_of_its_keys_or_none() {
    let idle = vec![("TRANDB_TXN__IDLE_TIMEOUT_MS", IDLE_TIMEOUT.as_millis().to_string())];
    let cluster = Cluster::start_with(1, &["--partitions", "2"], idle);
    let (node, client) = (&cluster.nodes[0], cluster.client());
    assert_eq!(node.http("PUT", "/keys/demo/alice?ttl=1h", &[], b"mine").status, 200);
    client.put("gone", "old").expect("is written");
    let stored = || ["demo/alice", "new/é ?", "gone"].map(|key| value(&client, key).unwrap_or_default());
    let browser = &mut Browser::open(&format!("http://{}/", node.ports.http));
    let write_all = |browser: &mut Browser| {
        browser.click("#begin");
        browser.open_key("demo/alice");
        save(browser, "90", "Saved in the transaction");
        save_new(browser, "new/é ?", "10", "Saved in the transaction");
        browser.open_key("gone");
        browser.click("#delete");
        wait_said(browser, "Deleted gone in the transaction");
        browser.open_key("new/é ?");
        assert_eq!(browser.run("find('value').value"), "10");
        assert_eq!(stored(), ["mine", "", "old"]);
    };
    write_all(browser);
    end_transaction(browser, "#abort", "Aborted");
    assert_eq!(stored(), ["mine", "", "old"]);

    write_all(browser);
    std::thread::sleep(IDLE_TIMEOUT + Duration::from_secs(1));
    browser.lose_next_reply("/commit");
    end_transaction(browser, "#commit", "Outcome unknown");
    end_transaction(browser, "#commit", "Committed");
    assert_eq!(stored(), ["90", "10", ""]);
    assert!(client.get("demo/alice").expect("is read").expect("is there").ends.is_some(), "it keeps its TTL");

    // A key that was only read is validated too.
    browser.click("#begin");
    browser.open_key("demo/alice");
    client.put("demo/alice", "theirs").expect("is written");
    save_new(browser, "gone", "stale", "Saved in the transaction");
    end_transaction(browser, "#commit", "changed concurrently");
    assert_eq!(stored(), ["theirs", "10", ""]);

    // After the node has ended the transaction, a save is not committed alone.
    browser.click("#begin");
    browser.open_key("demo/alice");
    let abort = format!("/txn/{}/abort", browser.run("transaction.id").as_str().expect("is text"));
    assert_eq!(node.http("POST", &abort, &[], b"").status, 204);
    browser.wait_text("#transaction-state", "Aborted");
    save(browser, "alone", "Not applied");
    assert_eq!(stored(), ["theirs", "10", ""]);
    assert_eq!(browser.faults(), [] as [String; 0]);
}
