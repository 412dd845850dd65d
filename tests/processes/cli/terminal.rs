//! Runs a program on a pseudo-terminal.

use crate::harness::{TEST_TIMEOUT, within};
use rustix::process::{Pid, Signal, kill_process};
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};
use rustix::termios::{Winsize, tcsetwinsize};
use std::collections::BTreeSet;
use std::fs::File;
use std::io::{Read, Write};
use std::net::TcpListener;
use std::os::unix::ffi::OsStringExt;
use std::process::{Child, Command};
use std::sync::{Arc, Mutex};

/// The escape sequence that queries the cursor position, and a reply to it.
const CURSOR_QUERY: &str = "\x1b[6n";
const CURSOR_REPLY: &[u8] = b"\x1b[1;1R";

pub(crate) struct Terminal {
    keyboard: File,
    shown: Arc<Mutex<String>>,
    /// The offset in the output up to which [`Self::wait_for`] has matched.
    seen: usize,
    child: Child,
}

impl Terminal {
    pub(crate) fn run(command: &mut Command) -> Self {
        let terminal = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC)
            .expect("there are pseudo-terminals");
        grantpt(&terminal).and_then(|()| unlockpt(&terminal)).expect("it is ours");
        let size = Winsize { ws_row: 50, ws_col: 160, ws_xpixel: 0, ws_ypixel: 0 };
        tcsetwinsize(&terminal, size).expect("any size will do");
        let name = ptsname(&terminal, Vec::new()).expect("it has a name").into_bytes();
        let name = std::ffi::OsString::from_vec(name);
        let side = || File::options().read(true).write(true).open(&name).expect("it is ours");
        let child = command
            .env("TERM", "xterm")
            .env("NO_COLOR", "1")
            .stdin(side())
            .stdout(side())
            .stderr(side())
            .spawn()
            .expect("the program runs");
        let keyboard = File::from(terminal);
        let shown = Arc::new(Mutex::new(String::new()));
        let mut screen = keyboard.try_clone().expect("a handle");
        let mut answers = keyboard.try_clone().expect("a handle");
        let shows = shown.clone();
        std::thread::spawn(move || {
            let mut bytes = [0; 4096];
            // An error means that the program has exited.
            while let Ok(length @ 1..) = screen.read(&mut bytes) {
                let text = String::from_utf8_lossy(&bytes[..length]);
                shows.lock().expect("no panic").push_str(&text);
                for _ in text.matches(CURSOR_QUERY) {
                    let _ = answers.write_all(CURSOR_REPLY);
                }
            }
        });
        Self { keyboard, shown, seen: 0, child }
    }

    pub(crate) fn press(&mut self, keys: &str) {
        self.keyboard.write_all(keys.as_bytes()).expect("is read");
    }

    /// Waits until `text` appears in the output after the previous match.
    pub(crate) fn wait_for(&mut self, text: &str) {
        let found = within(TEST_TIMEOUT, || {
            let shown = self.shown.lock().expect("no panic");
            shown[self.seen..].find(text).map(|at| self.seen + at + text.len()).ok_or(())
        });
        self.seen = found.unwrap_or_else(|()| {
            panic!("{text:?} is not shown within {TEST_TIMEOUT:?}: {}", self.shown.lock().expect("no panic"))
        });
    }

    /// Waits until the prompt accepts input, which it signals by querying the cursor position.
    pub(crate) fn wait_for_prompt(&mut self) {
        self.wait_for(CURSOR_QUERY);
    }

    /// All output so far.
    pub(crate) fn shown(&self) -> String {
        self.shown.lock().expect("no panic").clone()
    }

    pub(crate) fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("the process is ours");
    }

    /// Waits until the program exits, and returns its exit code.
    pub(crate) fn wait(mut self) -> Option<i32> {
        let ended = within(TEST_TIMEOUT, || self.child.try_wait().expect("is a child").ok_or(()));
        ended.unwrap_or_else(|()| panic!("it has not ended: {}", self.shown())).code()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        // The program may already have exited.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// A base port for three nodes, whose range is currently free. No other test gets it, even while these nodes are down.
pub(crate) fn free_port_base() -> u16 {
    static GIVEN: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
    let mut given = GIVEN.lock().expect("no holder of this lock panics");
    let is_free = |port: &u16| TcpListener::bind(("127.0.0.1", *port)).is_ok();
    let mut bases = (0..400).map(|_| rand::random_range(crate::harness::LOCAL_PORTS) / 100 * 100);
    let is_new = |base: &u16| !given.contains(base) && (*base..base + 30).all(|port| is_free(&port));
    let base = bases.find(is_new).expect("some ports are free");
    given.insert(base);
    base
}
