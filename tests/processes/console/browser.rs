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

/// A browser. Its methods act on its current tab.
pub(crate) struct Browser {
    program: Child,
    commands: ChildStdin,
    messages: Receiver<Value>,
    session: String,
    sent: u64,
    /// The page's errors: exceptions, and violations of its security policy.
    faults: Vec<String>,
    /// The texts of the dialogs that the page has opened.
    questions: Vec<String>,
    /// The answer to these dialogs.
    pub(crate) agrees: bool,
    // Dropped last, because Chromium writes to it until it exits.
    _profile: TempDir,
}

impl Browser {
    /// Opens a page.
    pub(crate) fn open(url: &str) -> Self {
        let mut browser = Self::start();
        browser.open_tab(url);
        browser
    }

    /// The same for a node whose certificate authority the test has created.
    pub(crate) fn open_with_any_certificate(url: &str) -> Self {
        let mut browser = Self::start();
        browser.call("Security.setIgnoreCertificateErrors", json!({ "ignore": true }));
        browser.open_tab(url);
        browser
    }

    /// Panics if Chromium is not installed: a test that passed without it would prove nothing.
    fn start() -> Self {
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
        let (session, faults, questions) = Default::default();
        Self {
            program,
            commands,
            messages,
            session,
            sent: 0,
            faults,
            questions,
            agrees: true,
            _profile: profile,
        }
    }

    /// Opens a page in a new tab, and returns the former tab.
    pub(crate) fn open_tab(&mut self, url: &str) -> String {
        let former = std::mem::take(&mut self.session);
        let target = self.call("Target.createTarget", json!({ "url": "about:blank" }))["targetId"].clone();
        let attached = self.call("Target.attachToTarget", json!({ "targetId": target, "flatten": true }));
        self.session = attached["sessionId"].as_str().expect("a session").to_owned();
        for domain in ["Log", "Runtime", "Page"] {
            self.call(&format!("{domain}.enable"), json!({}));
        }
        self.go(url);
        former
    }

    /// Closes the current tab, and returns to another.
    pub(crate) fn close_tab(&mut self, next: String) {
        let target = self.call("Target.getTargetInfo", json!({}))["targetInfo"]["targetId"].take();
        self.session.clear();
        self.call("Target.closeTarget", json!({ "targetId": target }));
        self.session = next;
        self.call("Page.bringToFront", json!({}));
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
        self.wait(&format!(
            "(document.querySelector({field:?}).focus(), document.activeElement.matches({field:?}))"
        ));
        self.run("document.activeElement.select()");
        self.call("Input.insertText", json!({ "text": text }));
    }

    /// Waits until an element contains a text.
    pub(crate) fn wait_text(&mut self, selector: &str, text: &str) {
        self.wait(&format!(
            "document.querySelector({}).innerText.includes({})",
            json!(selector),
            json!(text)
        ));
    }

    /// Clicks an element as soon as it exists.
    pub(crate) fn click(&mut self, selector: &str) {
        let element = format!("document.querySelector({})", json!(selector));
        self.wait(&format!("{element} !== null"));
        self.run(&format!("{element}.click()"));
    }

    pub(crate) fn press_escape(&mut self) {
        for kind in ["keyDown", "keyUp"] {
            self.call(
                "Input.dispatchKeyEvent",
                json!({ "type": kind, "key": "Escape", "windowsVirtualKeyCode": 27 }),
            );
        }
    }

    /// Opens a listed key in the console's editor.
    pub(crate) fn open_key(&mut self, key: &str) {
        self.wait("!editor.isBusy");
        self.click(&format!("[data-key={}]", json!(key)));
        self.wait(&format!("!editor.isBusy && editor.opened.key === {}", json!(key)));
    }

    /// Types a script into the console's SQL editor, and clicks one of its buttons.
    pub(crate) fn run_sql(&mut self, button: &str, sql: &str) {
        self.fill("#script", sql);
        self.click(&format!("#sql-{button}"));
    }

    /// Switches to a page of the console.
    pub(crate) fn show(&mut self, page: &str) {
        self.click(&format!("#pages [href='#/{page}']"));
        self.wait(&format!("!document.querySelector('#page-{page}').hidden"));
    }

    /// Makes the requests fail whose URLs match one of these patterns.
    pub(crate) fn block(&mut self, urls: &[&str]) {
        self.call("Network.enable", json!({}));
        self.call("Network.setBlockedURLs", json!({ "urls": urls }));
    }

    /// The next request whose path has this end reaches the node, but fails in the page.
    pub(crate) fn lose_next_reply(&mut self, path: &str) {
        self.after_next_request(path, "Promise.reject(new TypeError('Failed to fetch'))");
    }

    /// The next such request is sent twice, as Chromium does if a reused connection closes without a response.
    pub(crate) fn resend_next_request(&mut self, path: &str) {
        self.after_next_request(path, "real(url, options)");
    }

    /// The console's own queries, which run in the background, are exempt.
    fn after_next_request(&mut self, path: &str, reply: &str) {
        self.run(&format!(
            "{{ const real = fetch;
            window.fetch = (url, options) => {{
                if (!url.endsWith({path:?}) || options.body?.includes('trandb_console')) return real(url, options);
                window.fetch = real;
                return real(url, options).then(() => {reply});
            }}; }}"
        ));
    }

    pub(crate) fn cookies(&mut self) -> Value {
        self.call("Network.getCookies", json!({}))["cookies"].take()
    }

    pub(crate) fn drop_cookies(&mut self) {
        self.call("Network.clearBrowserCookies", json!({}));
    }

    pub(crate) fn set_width(&mut self, width: u32) {
        let metrics = json!({ "width": width, "height": 900, "deviceScaleFactor": 1, "mobile": false });
        self.call("Emulation.setDeviceMetricsOverride", metrics);
    }

    /// The texts of the page's dialogs since the last call.
    pub(crate) fn questions(&mut self) -> Vec<String> {
        std::mem::take(&mut self.questions)
    }

    /// Saves a picture of an element in the directory `SCREENSHOTS`, if that variable is set.
    pub(crate) fn screenshot(&mut self, selector: &str, name: &str) {
        let Ok(folder) = std::env::var("SCREENSHOTS") else { return };
        self.set_width(1200);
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

    /// Returns the command's ID.
    fn send(&mut self, session: Value, method: &str, parameters: Value) -> u64 {
        self.sent += 1;
        let mut message = json!({ "id": self.sent, "method": method, "params": parameters });
        if session != "" {
            message["sessionId"] = session;
        }
        write!(self.commands, "{message}\0").expect("Chromium runs");
        self.sent
    }

    fn ask(&mut self, method: &str, parameters: Value) -> Result<Value, Value> {
        let id = self.send(json!(self.session), method, parameters);
        loop {
            let message = self.messages.recv_timeout(RESPONSE_TIMEOUT);
            let mut message = message.unwrap_or_else(|_| panic!("{method}: Chromium does not answer"));
            if message["id"] == id {
                return match message.get("error") {
                    Some(error) => Err(error.clone()),
                    None => Ok(message["result"].take()),
                };
            }
            if message["method"] == "Page.javascriptDialogOpening" {
                self.questions.push(message["params"]["message"].as_str().unwrap_or_default().to_owned());
                let answer = json!({ "accept": self.agrees });
                self.send(message["sessionId"].take(), "Page.handleJavaScriptDialog", answer);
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
