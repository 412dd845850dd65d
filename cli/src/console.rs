//! Lines typed at a terminal while the program does something else.

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use std::io;
use std::os::fd::AsFd;
use std::time::Duration;
use tokio::sync::mpsc;

/// Bytes of a line at the most; what is longer is no command, and ends the input.
const LINE_BYTES_MAX: usize = 4096;

/// Lines that have been typed and not been looked at.
const LINES_WAITING_MAX: usize = 16;

/// Between two looks whether the program is in the foreground, or has had enough.
const LOOK: Duration = Duration::from_millis(200);

/// Standard input, line by line.
///
/// A program in the background must not read from its terminal: the system would stop it. So it is read only while there is
/// something to read and the program is in the foreground.
pub(super) struct Console {
    lines: mpsc::Receiver<String>,
}

impl Console {
    #[allow(clippy::disallowed_methods, reason = "the command line is no part of the simulation")]
    pub(super) fn new() -> Self {
        let (sender, lines) = mpsc::channel(LINES_WAITING_MAX);
        std::thread::spawn(move || {
            let mut typed = Vec::new();
            while !sender.is_closed() && typed.len() < LINE_BYTES_MAX {
                match read(&mut typed) {
                    Ok(true) => {}
                    Ok(false) => std::thread::sleep(LOOK),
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

    /// The next line; never, once the input has ended.
    pub(super) async fn line(&mut self) -> String {
        match self.lines.recv().await {
            Some(line) => line,
            None => std::future::pending().await,
        }
    }
}

/// Adds what there is to read, if anything comes within [`LOOK`]. False if it must not be read now.
fn read(typed: &mut Vec<u8>) -> io::Result<bool> {
    let input = io::stdin();
    let patience = Timespec::try_from(LOOK).map_err(io::Error::other)?;
    if poll(&mut [PollFd::new(&input, PollFlags::IN)], Some(&patience))? == 0 {
        return Ok(true);
    }
    if !in_foreground(&input) {
        return Ok(false);
    }
    let mut bytes = [0; LINE_BYTES_MAX];
    // Not through the buffer of `Stdin`: what it held would not be waited for.
    match rustix::io::read(&input, &mut bytes)? {
        0 => Err(io::ErrorKind::UnexpectedEof.into()),
        length => {
            typed.extend_from_slice(&bytes[..length]);
            Ok(true)
        }
    }
}

/// Whether reading is allowed: always, where there is no terminal.
fn in_foreground(input: &impl AsFd) -> bool {
    rustix::termios::tcgetpgrp(input).map_or(true, |group| group == rustix::process::getpgrp())
}
