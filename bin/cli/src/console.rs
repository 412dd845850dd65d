//! Reads lines from the terminal on a background thread.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io;
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::sync::mpsc;

/// Maximum length of a line. A longer line cannot be a command, and ends the input.
const LINE_BYTES_MAX: usize = 4096;

/// Maximum number of lines that are queued for processing.
const LINES_WAITING_MAX: usize = 16;

/// The interval between checks of whether the process is in the foreground and the console is still in use.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Standard input, line by line.
///
/// A background process that reads from its terminal is stopped, so input is read only when available and in the foreground.
pub(super) struct Console {
    lines: mpsc::Receiver<String>,
}

impl Console {
    #[allow(clippy::disallowed_methods, reason = "the command line is not simulated")]
    pub(super) fn new() -> Self {
        let (sender, lines) = mpsc::channel(LINES_WAITING_MAX);
        std::thread::spawn(move || {
            let mut typed = Vec::new();
            while !sender.is_closed() && typed.len() < LINE_BYTES_MAX {
                match read(&mut typed) {
                    Ok(true) => {}
                    Ok(false) => std::thread::sleep(POLL_INTERVAL),
                    Err(_) => return,
                }
                while let Some(end) = typed.iter().position(|&byte| byte == b'\n') {
                    let line: Vec<u8> = typed.drain(..=end).collect();
                    if sender.blocking_send(String::from_utf8_lossy(&line).trim().to_owned()).is_err() {
                        return;
                    }
                }
            }
        });
        Self { lines }
    }

    /// Whether more lines may come.
    pub(super) fn is_open(&self) -> bool {
        !self.lines.is_closed()
    }

    /// Waits for the next line. Never completes once the input has ended.
    pub(super) async fn line(&mut self) -> String {
        match self.lines.recv().await {
            Some(line) => line,
            None => std::future::pending().await,
        }
    }
}

/// Appends the input that arrives within [`POLL_INTERVAL`], if any. Returns false if the process is in the background.
fn read(typed: &mut Vec<u8>) -> io::Result<bool> {
    let input = io::stdin();
    let timeout = Timespec::try_from(POLL_INTERVAL).map_err(io::Error::other)?;
    if poll(&mut [PollFd::new(&input, PollFlags::IN)], Some(&timeout))? == 0 {
        return Ok(true);
    }
    if !in_foreground(&input) {
        return Ok(false);
    }
    let mut bytes = [0; LINE_BYTES_MAX];
    // Bypasses the buffer of `Stdin`, because `poll` would not see the data in it.
    match rustix::io::read(&input, &mut bytes)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        length => {
            typed.extend_from_slice(&bytes[..length]);
            Ok(true)
        }
    }
}

/// Whether the process may read the input. Always true if the input is not a terminal.
fn in_foreground(input: &impl AsFd) -> bool {
    rustix::termios::tcgetpgrp(input).map_or(true, |group| group == rustix::process::getpgrp())
}
