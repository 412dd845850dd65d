//! Parses `strace` output into a recording of a process's operations on the files below a directory.
//!
//! Each line is a system call with its arguments and result. If another thread's line interrupts it, the call takes two lines, marked
//! `unfinished` and `resumed`. A call may take effect from its first line on, and is complete at its last. Any call that could change a
//! file in an unsupported way fails the run.

use crate::recording::{Clock, DiskOperation, FileId, Recording};
use bytes::Bytes;
use std::collections::BTreeMap;
use std::io::{BufRead, BufReader};
use std::path::{Component, Path, PathBuf};

/// The traced calls: those that change files, and those that determine which file a descriptor refers to.
const CALLS: &str = "open,openat,openat2,creat,close,dup,dup2,dup3,fcntl,lseek,write,pwrite64,writev,pwritev,pwritev2,\
                     ftruncate,truncate,fallocate,rename,renameat,renameat2,unlink,unlinkat,mkdir,mkdirat,rmdir,\
                     link,linkat,symlink,symlinkat,fsync,fdatasync,sync_file_range,sync,syncfs,msync,mmap,\
                     copy_file_range,sendfile,splice,io_uring_setup";

/// The longest string in a trace. It exceeds the largest value plus its framing, because no write may be truncated.
const STRING_BYTES: usize = 64 << 20;

/// The command to prepend to a program's command line. The program remains a direct child of the process that starts it.
pub fn wrapper(trace: &Path) -> Vec<String> {
    let trace = trace.to_str().expect("our own folder").to_owned();
    let (calls, bytes) = (format!("trace={CALLS}"), STRING_BYTES.to_string());
    let arguments = [
        "strace",
        "-D",
        "-f",
        "--seccomp-bpf",
        "-q",
        "-ttt",
        "-xx",
        "-s",
        &bytes,
        "-e",
        &calls,
        "-o",
        &trace,
    ];
    arguments.map(str::to_owned).to_vec()
}

/// Like [`wrapper`], but makes calls fail. `fault` is an `strace` injection expression, which starts with the call's name.
pub fn faulty(trace: &Path, fault: &str) -> Vec<String> {
    let trace = trace.to_str().expect("our own folder").to_owned();
    let call = fault.split(':').next().unwrap_or_default();
    let (calls, fault) = (format!("trace={call}"), format!("inject={fault}"));
    ["strace", "-D", "-f", "-q", "-e", &calls, "-e", &fault, "-o", &trace].map(str::to_owned).to_vec()
}

/// # Panics
/// If `strace` is missing or not permitted to trace: a test that needs it must not pass without it.
pub fn require() {
    let tried = std::process::Command::new("strace").args(["-f", "-qq", "-e", "trace=none", "true"]).output();
    match tried {
        Ok(output) if output.status.success() => {}
        Ok(output) => panic!("`strace` may not trace here: {}", String::from_utf8_lossy(&output.stderr)),
        Err(error) => panic!("this test needs `strace` (apt-get install strace): {error}"),
    }
}

/// A recording, and the wall-clock times of its events.
#[derive(Default)]
pub struct Trace {
    pub recording: Recording,
    /// Microseconds since 1970 and the recording's clock at each line, both ascending.
    times: Vec<(u64, Clock)>,
}

impl Trace {
    /// The recording's clock at a wall-clock time. All calls that ended earlier are complete at that point; calls in progress may be too.
    pub fn clock_at(&self, micros: u64) -> Clock {
        let at = self.times.partition_point(|(time, _)| *time < micros);
        self.times.get(at).map_or(self.recording.now(), |(_, clock)| *clock)
    }
}

/// Reads what the traced process did below `root`. The error is a line that could not be interpreted.
pub fn read(trace: &Path, root: &Path) -> Result<Trace, String> {
    let lines = BufReader::new(std::fs::File::open(trace).expect("strace writes it")).split(b'\n');
    let mut reader = Reader { root: root.to_owned(), ..Reader::default() };
    for line in lines {
        let line = line.expect("is read");
        let line = std::str::from_utf8(&line).expect("strings are in hexadecimal");
        reader.line(line);
    }
    reader.done()
}

/// The target of a file descriptor.
#[derive(Debug, Clone)]
enum Open {
    File { id: FileId, at: usize, append: bool },
    Dir(PathBuf),
}

/// A call that has not returned.
struct Call {
    name: String,
    arguments: String,
    /// The call's event, if its effect can become visible before it returns.
    event: Option<usize>,
}

#[derive(Default)]
struct Reader {
    root: PathBuf,
    trace: Trace,
    /// Indexes into `opened`, by file descriptor. Several descriptors may refer to the same open file.
    open: BTreeMap<i64, usize>,
    opened: Vec<Open>,
    /// The current length of each file.
    lengths: BTreeMap<FileId, u64>,
    /// The unfinished calls, by thread.
    calls: BTreeMap<u32, Call>,
    /// The first call that was reported with another call's result.
    mistaken: Option<String>,
}

impl Reader {
    fn done(self) -> Result<Trace, String> {
        self.mistaken.map_or(Ok(self.trace), Err)
    }

    fn line(&mut self, line: &str) {
        let Some((thread, rest)) = line.trim_start().split_once(' ') else { return };
        let Some((time, rest)) = rest.trim_start().split_once(' ') else { return };
        let thread: u32 = thread.parse().unwrap_or_else(|_| panic!("no thread: {}", start(line)));
        let (seconds, micros) = time.split_once('.').unwrap_or_else(|| panic!("no time: {}", start(line)));
        let number = |text: &str| text.parse::<u64>().unwrap_or_else(|_| panic!("no time: {}", start(line)));
        let time = number(seconds) * 1_000_000 + number(micros);
        self.trace.times.push((time, self.trace.recording.now()));
        if rest.starts_with("---") || rest.starts_with("+++") {
            return;
        }
        if let Some(resumed) = rest.strip_prefix("<... ") {
            let (_, tail) = resumed.split_once(" resumed>").unwrap_or_else(|| panic!("{}", start(line)));
            // A thread that predates the trace may finish a call whose start was not traced.
            if let Some(mut call) = self.calls.remove(&thread) {
                let (more, result, info) = split_result(tail);
                call.arguments.push_str(more);
                self.end(call, result, info);
            }
            return;
        }
        let (name, tail) = rest.split_once('(').unwrap_or_else(|| panic!("no call: {}", start(line)));
        if let Some(arguments) = tail.strip_suffix(" <unfinished ...>") {
            let call = self.begin(name, arguments);
            self.calls.insert(thread, call);
            return;
        }
        let (arguments, result, info) = split_result(tail);
        let call = self.begin(name, arguments);
        self.end(call, result, info);
    }

    /// Handles the start of a call, from which point its writes may be on disk.
    fn begin(&mut self, name: &str, arguments: &str) -> Call {
        let what = self.effect(name, arguments);
        self.measure(what.as_ref());
        let event = what.map(|what| self.trace.recording.begin(what));
        if name == "close" {
            // The descriptor may be reused before the trace shows that the call has returned.
            self.open.remove(&fd(arguments));
        }
        Call { name: name.to_owned(), arguments: arguments.to_owned(), event }
    }

    /// Updates a file's length after an operation.
    fn measure(&mut self, what: Option<&DiskOperation>) {
        let (file, bytes, shrinks) = match what {
            Some(DiskOperation::Write { file, offset, data }) => (*file, offset + data.len() as u64, false),
            Some(DiskOperation::Allocate { file, bytes }) => (*file, *bytes, false),
            Some(DiskOperation::Length { file, bytes }) => (*file, *bytes, true),
            _ => return,
        };
        let length = self.lengths.entry(file).or_default();
        *length = if shrinks { bytes } else { bytes.max(*length) };
    }

    /// The effect of a call on the recorded directory.
    fn effect(&mut self, name: &str, arguments: &str) -> Option<DiskOperation> {
        let opened = || self.open.get(&fd(arguments)).map(|&at| self.opened[at].clone());
        let file = || match opened() {
            Some(Open::File { id, .. }) => Some(id),
            _ => None,
        };
        let last = || number(arguments.rsplit(", ").next().unwrap_or_default()) as u64;
        match name {
            "write" | "writev" | "pwrite64" | "pwritev" => {
                let Some(Open::File { id, at, append }) = opened() else { return None };
                let data = strings(arguments).concat();
                let offset = if append {
                    self.lengths.get(&id).copied().unwrap_or_default()
                } else if name.starts_with('p') {
                    last()
                } else {
                    at as u64
                };
                Some(DiskOperation::Write { file: id, offset, data: data.into() })
            }
            "ftruncate" => Some(DiskOperation::Length { file: file()?, bytes: last() }),
            "fallocate" => {
                let file = file()?;
                let parts: Vec<&str> = arguments.split(", ").collect();
                assert_eq!(parts[1], "0", "the file is allocated in a way of its own: {arguments}");
                Some(DiskOperation::Allocate { file, bytes: (number(parts[2]) + number(parts[3])) as u64 })
            }
            "fsync" | "fdatasync" => match opened()? {
                Open::File { id, .. } => Some(DiskOperation::Sync(id)),
                Open::Dir(path) => Some(DiskOperation::SyncDir(path)),
            },
            "rename" | "renameat" | "renameat2" => {
                let paths = strings(arguments);
                let path = |at: usize| self.path(&paths[at]);
                match (path(0), path(1)) {
                    (Some(from), Some(to)) => Some(DiskOperation::Rename(from, to)),
                    (None, None) => None,
                    _ => panic!("a file comes or goes: {arguments}"),
                }
            }
            "unlink" | "unlinkat" | "rmdir" => {
                let path = strings(arguments).pop().expect("a path");
                self.path_at(name, arguments, &path).map(DiskOperation::Remove)
            }
            "mkdir" | "mkdirat" => {
                let path = strings(arguments).pop().expect("a path");
                self.path_at(name, arguments, &path).map(DiskOperation::MakeDir)
            }
            "truncate" | "link" | "linkat" | "symlink" | "symlinkat" => {
                let ours = strings(arguments).iter().any(|path| self.path(path).is_some());
                assert!(!ours, "{name} is not understood: {arguments}");
                None
            }
            "msync" | "copy_file_range" | "sendfile" | "splice" => {
                assert!(file().is_none(), "{name} is not understood: {arguments}");
                None
            }
            "mmap" => {
                let parts: Vec<&str> = arguments.split(", ").collect();
                let ours = parts.get(4).is_some_and(|fd| self.open.contains_key(&number(fd)));
                let shared = arguments.contains("MAP_SHARED") && arguments.contains("PROT_WRITE");
                assert!(!ours || !shared, "a file is written through memory: {arguments}");
                None
            }
            "io_uring_setup" => panic!("io_uring does not show in a trace"),
            // `sync_file_range` guarantees no durability across a power cut.
            _ => None,
        }
    }

    /// Handles the return of a call. `info` is the full text of its result.
    fn end(&mut self, call: Call, result: Option<i64>, info: &str) {
        let Call { name, arguments, event } = call;
        // The process died during the call, which may have taken effect completely or partly.
        let Some(result) = result else { return };
        if let Some(event) = event {
            if result < 0 {
                assert!(
                    !matches!(name.as_str(), "write" | "pwrite64"),
                    "a write failed with {info}: {}",
                    start(&arguments)
                );
                // The call had no effect, so its event becomes a no-op that never ends.
                self.trace.recording.events[event].what = DiskOperation::SyncDir(PathBuf::from("/"));
                return;
            }
            let whole = match &self.trace.recording.events[event].what {
                DiskOperation::Write { data, .. } => data.len() as i64,
                _ => 0,
            };
            if result != whole {
                // On a busy machine, `strace` occasionally misses a call's result and reports that of a later call instead. A short write
                // also makes the trace unusable.
                let what = format!("{name} is said to return {result}, not {whole}: {}", start(&arguments));
                self.mistaken.get_or_insert(what);
                return;
            }
            self.trace.recording.end(event);
        }
        if result < 0 {
            return;
        }
        match name.as_str() {
            "open" | "openat" | "openat2" | "creat" => self.opened(&name, &arguments, result),
            "dup" | "dup2" | "dup3" => self.same(&arguments, result),
            "fcntl" if arguments.contains("F_DUPFD") => self.same(&arguments, result),
            "lseek" => self.seek(&arguments, |_| result as usize),
            "write" | "writev" => self.seek(&arguments, |at| at + result as usize),
            _ => {}
        }
    }

    fn opened(&mut self, name: &str, arguments: &str, fd: i64) {
        let path = strings(arguments).pop().expect("a path");
        let Some(path) = self.path_at(name, arguments, &path) else {
            self.open.remove(&fd);
            return;
        };
        let is_dir = self.trace.recording.is_dir(&path) || self.root.join(&path).is_dir();
        let open = if arguments.contains("O_DIRECTORY") || is_dir {
            Open::Dir(path)
        } else {
            let recording = &mut self.trace.recording;
            let id = recording.file(&path).unwrap_or_else(|| {
                assert!(arguments.contains("O_CREAT"), "a file comes from nowhere: {path:?}");
                let id = recording.name(&path);
                let event = recording.begin(DiskOperation::Create(id, path.clone()));
                recording.end(event);
                id
            });
            if arguments.contains("O_TRUNC") {
                let event = recording.begin(DiskOperation::Length { file: id, bytes: 0 });
                recording.end(event);
                self.lengths.insert(id, 0);
            }
            Open::File { id, at: 0, append: arguments.contains("O_APPEND") }
        };
        self.opened.push(open);
        self.open.insert(fd, self.opened.len() - 1);
    }

    /// Registers a duplicated file descriptor.
    fn same(&mut self, arguments: &str, new: i64) {
        match self.open.get(&fd(arguments)).copied() {
            Some(opened) => self.open.insert(new, opened),
            None => self.open.remove(&new),
        };
    }

    fn seek(&mut self, arguments: &str, to: impl FnOnce(usize) -> usize) {
        if let Some(&opened) = self.open.get(&fd(arguments))
            && let Open::File { at, .. } = &mut self.opened[opened]
        {
            *at = to(*at);
        }
    }

    /// Resolves a call's path relative to the root. The call may pass a directory descriptor as the base.
    fn path_at(&self, name: &str, arguments: &str, path: &Bytes) -> Option<PathBuf> {
        let number = arguments.split(", ").next().and_then(|number| number.parse::<i64>().ok());
        match number.filter(|_| name.ends_with("at")).and_then(|fd| self.open.get(&fd)) {
            Some(&opened) => match &self.opened[opened] {
                Open::Dir(dir) => Some(dir.join(text(path))),
                Open::File { .. } => panic!("a file is taken for a directory: {arguments}"),
            },
            None => self.path(path),
        }
    }

    /// A path relative to the root, or `None` if it is outside.
    fn path(&self, path: &Bytes) -> Option<PathBuf> {
        let path = Path::new(text(path));
        let within = path.strip_prefix(&self.root).ok()?;
        assert!(within.components().all(|part| matches!(part, Component::Normal(_))), "{path:?}");
        Some(within.to_owned())
    }
}

fn text(path: &Bytes) -> &str {
    std::str::from_utf8(path).expect("our paths are text")
}

/// Truncates a line for a message, because lines may have millions of characters.
fn start(line: &str) -> &str {
    &line[..line.len().min(200)]
}

/// Splits the rest of a line into the arguments, the return value and the text of the result.
fn split_result(tail: &str) -> (&str, Option<i64>, &str) {
    let (arguments, result) =
        tail.rsplit_once(") = ").or_else(|| split_padded(tail)).unwrap_or_else(|| panic!("{}", start(tail)));
    // File operations are interrupted only when the process is killed, so `EINTR` means that it died, not that the call failed. So does an
    // unnamed error: `strace` learned of the kill as the call began, and mistook the call's number for its result.
    let ended = ["?", "-1 EINTR ", "-1 (errno "].iter().any(|end| result.starts_with(end));
    (arguments, (!ended).then(|| number(result.split(' ').next().unwrap_or_default())), result)
}

/// Short lines are padded before their result.
fn split_padded(tail: &str) -> Option<(&str, &str)> {
    let (arguments, result) = tail.rsplit_once(" = ")?;
    Some((arguments.trim_end().strip_suffix(')')?, result))
}

fn number(text: &str) -> i64 {
    let text = text.trim();
    let parsed = match text.strip_prefix("0x") {
        Some(digits) => i64::from_str_radix(digits, 16),
        None => text.parse(),
    };
    parsed.unwrap_or_else(|_| panic!("no number: {}", start(text)))
}

fn fd(arguments: &str) -> i64 {
    arguments.split(", ").next().and_then(|fd| fd.parse().ok()).unwrap_or(-1)
}

/// The string arguments, which are entirely hex-escaped.
fn strings(arguments: &str) -> Vec<Bytes> {
    assert!(!arguments.contains("\"..."), "a string was cut short: {}", start(arguments));
    let hex = |digits: &[u8]| {
        let digit = |digit: u8| (digit as char).to_digit(16).expect("hexadecimal") as u8;
        digit(digits[2]) << 4 | digit(digits[3])
    };
    let quoted = arguments.split('"').skip(1).step_by(2);
    quoted.map(|text| text.as_bytes().chunks(4).map(hex).collect()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn hex(text: &str) -> String {
        let digits: String = text.bytes().map(|byte| format!("\\x{byte:02x}")).collect();
        format!("\"{digits}\"")
    }

    fn read_lines(lines: &[String]) -> Result<Trace, String> {
        let mut reader = Reader { root: "/root".into(), ..Reader::default() };
        lines.iter().for_each(|line| reader.line(line));
        reader.done()
    }

    #[test]
    fn calls_become_events_with_a_beginning_and_an_end() {
        let lines = [
            format!("7 1.000001 openat(AT_FDCWD, {}, O_RDWR|O_CREAT|O_CLOEXEC, 0600) = 5", hex("/root/f")),
            format!("7 1.000002 openat(AT_FDCWD, {}, O_RDONLY) = 6", hex("/elsewhere")),
            format!("7 1.000003 write(6, {}, 1) = 1", hex("x")),
            format!("7 1.000004 write(5, {}, 2) = 2", hex("ab")),
            format!("7 1.000005 writev(5, [{{iov_base={}, iov_len=1}}], 1) = 1", hex("c")),
            "8 1.000006 fdatasync(5 <unfinished ...>".to_owned(),
            format!("7 1.000007 pwrite64(5, {}, 1, 9)       = 1", hex("z")),
            "8 1.000008 <... fdatasync resumed>)    = 0".to_owned(),
            "7 1.000009 fsync(6) = 0".to_owned(),
            "7 1.000010 close(5) = 0".to_owned(),
            format!("7 1.000011 write(5, {}, 1) = 1", hex("x")),
            format!("7 1.000012 rename({}, {}) = 0", hex("/root/f"), hex("/root/g")),
            format!("7 1.000013 mkdir({}, 0700) = -1 EEXIST (File exists)", hex("/root/d")),
            format!("7 1.000014 openat(AT_FDCWD, {}, O_WRONLY|O_APPEND) = 5", hex("/root/g")),
            format!("7 1.000014 write(5, {}, 1) = 1", hex("e")),
            format!("7 1.000014 write(5, {}, 1) = -1 EINTR (Interrupted system call)", hex("f")),
            format!("7 1.000014 pwrite64(5, {}, 1, 4) = -1 (errno 18446744073709551598)", hex("g")),
            "7 1.000014 +++ exited with 0 +++".to_owned(),
        ];
        let trace = read_lines(&lines).expect("a trace of what was done");
        let events: Vec<String> =
            trace.recording.events.iter().map(|event| format!("{:?}", event.what)).collect();
        assert_eq!(
            events,
            [
                "Create(1, \"f\")",
                "Write { file: 1, offset: 0, data: b\"ab\" }",
                "Write { file: 1, offset: 2, data: b\"c\" }",
                "Sync(1)",
                "Write { file: 1, offset: 9, data: b\"z\" }",
                "Rename(\"f\", \"g\")",
                "SyncDir(\"/\")",
                "Write { file: 1, offset: 10, data: b\"e\" }",
                "Write { file: 1, offset: 11, data: b\"f\" }",
                "Write { file: 1, offset: 12, data: b\"g\" }",
            ]
        );
        assert!(trace.recording.events[8..].iter().all(|interrupted| interrupted.ended.is_none()));
        let (sync, write) = (&trace.recording.events[3], &trace.recording.events[4]);
        assert!(sync.begun < write.begun && sync.ended > write.ended);
        // An acknowledgement between the sync's end and the next line: any cut from there on must include the synced data.
        assert_eq!(trace.clock_at(1_000_009), sync.ended.expect("ended"));
        assert!(trace.clock_at(1_000_008) < sync.ended.expect("ended"));
    }

    #[test]
    fn detects_a_result_attributed_to_the_wrong_call() {
        let info = |began: String, ended: &str| {
            let opened = format!(
                "7 1.000001 openat(AT_FDCWD, {}, O_RDWR|O_CREAT|O_CLOEXEC, 0600) = 5",
                hex("/root/f")
            );
            read_lines(&[opened, format!("7 1.000002 {began} <unfinished ...>"), ended.to_owned()]).err()
        };
        let (write, sync) = (format!("pwrite64(5, {}, 2, 0", hex("ab")), "fdatasync(5".to_owned());
        for ended in ["7 1.000003 <... pwrite64 resumed>) = 66512", "7 1.000003 <... pwrite64 resumed>) = 1"]
        {
            let info = info(write.clone(), ended).expect("two bytes were to be written");
            assert!(
                info.starts_with("pwrite64 is said to return ") && info.contains(", not 2: 5, "),
                "{info}"
            );
        }
        assert_eq!(info(write, "7 1.000003 <... pwrite64 resumed>) = 2"), None);
        let info = info(sync, "7 1.000003 <... fdatasync resumed>) = 25").expect("a sync returns nothing");
        assert_eq!(info, "fdatasync is said to return 25, not 0: 5");
    }
}
