//! Drives headless Chromium over the two pipes of its DevTools protocol, which carry zero-terminated JSON messages.

use crate::harness::{TEST_TIMEOUT, within};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde_json::{Value, json};
use std::io::{BufRead, BufReader, ErrorKind, Write};
use std::process::{Child, ChildStdin, Command, Stdio};
use std::sync::mpsc::{Receiver, channel};
use std::time::Duration;
use tempfile::TempDir;

/// The timeout for any response from Chromium.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(60);

/// Reads commands from file descriptor 3 and answers on 4.
const PIPES: &str = r#"exec chromium "$@" 3<&0 4>&1 </dev/null >/dev/null"#;

/// A browser with one page.
pub(crate) struct Browser {
    program: Child,
    commands: ChildStdin,
    messages: Receiver<Value>,
    session: String,
    sent: u64,
    /// The page's errors: exceptions, and violations of its security policy.
    faults: Vec<String>,
    // Dropped last, because Chromium writes to it until it exits.
    _profile: TempDir,
}

impl Browser {
    /// Opens a page.
    ///
    /// # Panics
    /// If Chromium is not installed: a test that passed without it would prove nothing.
    pub(crate) fn open(url: &str) -> Self {
        if let Err(error) = Command::new("chromium").arg("--version").stdout(Stdio::null()).status() {
            assert_ne!(
                error.kind(),
                ErrorKind::NotFound,
                "this test needs Chromium: apt-get install chromium"
            );
            panic!("chromium: {error}");
        }
        let profile = tempfile::tempdir().expect("a folder");
        let mut command = Command::new("sh");
        command.args([
            "-c",
            PIPES,
            "sh",
            "--headless",
            "--remote-debugging-pipe",
            "--disable-gpu",
            "--no-first-run",
        ]);
        command.args([
            "--disable-background-networking",
            "--disable-component-update",
            "--disable-sync",
            "--disable-dev-shm-usage",
        ]);
        command.arg(format!("--user-data-dir={}", profile.path().display()));
        if rustix::process::geteuid().is_root() {
            // Chromium's sandbox does not run as root.
            command.arg("--no-sandbox");
        }
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut program = command.spawn().expect("there is a shell");
        let commands = program.stdin.take().expect("a pipe");
        let mut answers = BufReader::new(program.stdout.take().expect("a pipe"));
        let (sender, messages) = channel();
        std::thread::spawn(move || {
            let mut message = Vec::new();
            while answers.read_until(0, &mut message).is_ok_and(|read| read > 0) {
                let parsed = serde_json::from_slice(message.strip_suffix(&[0]).unwrap_or(&message));
                message.clear();
                if parsed.is_ok_and(|message: Value| sender.send(message).is_err()) {
                    return;
                }
            }
        });
        let session = String::new();
        let mut browser =
            Self { program, commands, messages, session, sent: 0, faults: Vec::new(), _profile: profile };
        let target = browser.call("Target.createTarget", json!({ "url": "about:blank" }))["targetId"].clone();
        let attached = browser.call("Target.attachToTarget", json!({ "targetId": target, "flatten": true }));
        browser.session = attached["sessionId"].as_str().expect("a session").to_owned();
        for domain in ["Log", "Runtime", "Page"] {
            browser.call(&format!("{domain}.enable"), json!({}));
        }
        browser.go(url);
        browser
    }

    /// Navigates to another page.
    pub(crate) fn go(&mut self, url: &str) {
        // After the navigation starts, the old page may still respond briefly, and then an empty one.
        self.run("document.isLeft = true");
        let gone = self.call("Page.navigate", json!({ "url": url }));
        assert_eq!(gone.get("errorText"), None, "{url}: {gone}");
        self.wait(
            "!document.isLeft && location.href !== 'about:blank' && document.readyState === 'complete'",
        );
    }

    /// Evaluates an expression in the page, and awaits it if it is a promise. Returns null if the page is unloaded meanwhile.
    pub(crate) fn run(&mut self, expression: &str) -> Value {
        self.try_run(expression).unwrap_or_else(|why| panic!("{expression}: {why}"))
    }

    fn try_run(&mut self, expression: &str) -> Result<Value, Value> {
        let asked = json!({ "expression": expression, "awaitPromise": true, "returnByValue": true });
        let Ok(mut answer) = self.ask("Runtime.evaluate", asked) else { return Ok(Value::Null) };
        if answer.get("exceptionDetails").is_some() {
            Err(answer)
        } else {
            Ok(answer["result"]["value"].take())
        }
    }

    /// Waits until an expression is true. While a part of the page that it names is missing, it counts as false.
    pub(crate) fn wait(&mut self, expression: &str) {
        let is_so = |found: Result<Value, Value>| match found {
            Ok(value) if value == true => Ok(()),
            Ok(value) | Err(value) => Err(value),
        };
        if let Err(found) = within(TEST_TIMEOUT, || is_so(self.try_run(expression))) {
            let text = self.run("document.body.innerText");
            let text = text.as_str().unwrap_or_default();
            panic!("not so within {TEST_TIMEOUT:?}: {expression}: {found}\n{text}");
        }
    }

    /// Types into a field, as a person would.
    pub(crate) fn fill(&mut self, field: &str, text: &str) {
        self.run(&format!("document.querySelector({field:?}).focus()"));
        self.run("document.activeElement.select()");
        self.call("Input.insertText", json!({ "text": text }));
    }

    /// Saves a picture of an element in the directory `SCREENSHOTS`, if that variable is set.
    pub(crate) fn screenshot(&mut self, selector: &str, name: &str) {
        let Ok(folder) = std::env::var("SCREENSHOTS") else { return };
        self.call(
            "Emulation.setDeviceMetricsOverride",
            json!({ "width": 1200, "height": 900, "deviceScaleFactor": 1, "mobile": false }),
        );
        self.run(&format!("document.querySelector('{selector}').scrollIntoView()"));
        let picture = self.call("Page.captureScreenshot", json!({}));
        let png = BASE64_STANDARD.decode(picture["data"].as_str().expect("is text")).expect("is base64");
        std::fs::write(format!("{folder}/{name}.png"), png).expect("is written");
    }

    /// The page's errors so far.
    pub(crate) fn faults(&mut self) -> &[String] {
        // A round trip ensures that all earlier events have been received.
        self.run("0");
        &self.faults
    }

    fn call(&mut self, method: &str, parameters: Value) -> Value {
        self.ask(method, parameters).unwrap_or_else(|error| panic!("{method}: {error}"))
    }

    fn ask(&mut self, method: &str, parameters: Value) -> Result<Value, Value> {
        self.sent += 1;
        let mut message = json!({ "id": self.sent, "method": method, "params": parameters });
        if !self.session.is_empty() {
            message["sessionId"] = self.session.clone().into();
        }
        write!(self.commands, "{message}\0").expect("Chromium runs");
        loop {
            let message = self.messages.recv_timeout(RESPONSE_TIMEOUT);
            let mut message = message.unwrap_or_else(|_| panic!("{method}: Chromium does not answer"));
            if message["id"] == self.sent {
                return match message.get("error") {
                    Some(error) => Err(error.clone()),
                    None => Ok(message["result"].take()),
                };
            }
            // A network request with an error response does not count as an error of the page.
            let entry = &message["params"]["entry"];
            let is_entry = message["method"] == "Log.entryAdded";
            if message["method"] == "Runtime.exceptionThrown"
                || is_entry && entry["level"] == "error" && entry["source"] != "network"
            {
                self.faults.push(message["params"].to_string());
            }
        }
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // Its child processes exit with it.
        let _ = self.program.kill();
        let _ = self.program.wait();
    }
}
