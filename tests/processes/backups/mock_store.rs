//! A small S3 server on loopback, with fault injection. It lists three keys per page, requires checksums like a bucket with Object Lock,
//! and deletes only single objects.

use std::collections::BTreeMap;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

#[derive(Debug, Clone, Default)]
pub(super) struct Request {
    pub(super) method: String,
    pub(super) target: String,
    /// The header lines.
    pub(super) headers: String,
    pub(super) body: Vec<u8>,
}

/// Replaces the normal response.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Fault {
    Respond(u16, &'static str),
    Disconnect,
    /// Lasts until the rule no longer returns it.
    Silence,
    TruncatedBody,
    /// The request takes effect, and then the connection closes.
    LostReply,
}

pub(super) const SLOW_DOWN: Fault = Fault::Respond(503, "<Error><Code>SlowDown</Code></Error>");

type Rule = Box<dyn FnMut(&Request) -> Option<Fault> + Send>;

#[derive(Default)]
pub(super) struct State {
    pub(super) objects: BTreeMap<String, Vec<u8>>,
    pub(super) requests: Vec<Request>,
    pub(super) connections: usize,
    rule: Option<Rule>,
}

#[derive(Clone)]
pub(super) struct MockStore {
    pub(super) addr: String,
    state: Arc<Mutex<State>>,
}

impl MockStore {
    pub(super) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let store =
            Self { addr: listener.local_addr().expect("is bound").to_string(), state: Arc::default() };
        let server = store.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let server = server.clone();
                std::thread::spawn(move || server.serve(stream));
            }
        });
        store
    }

    pub(super) fn url(&self) -> String {
        format!("s3://bucket/db?endpoint=http://{}", self.addr)
    }

    pub(super) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no thread has panicked")
    }

    pub(super) fn fail(&self, rule: impl FnMut(&Request) -> Option<Fault> + Send + 'static) {
        self.state().rule = Some(Box::new(rule));
    }

    pub(super) fn heal(&self) {
        self.state().rule = None;
    }

    fn fault(&self, request: &Request) -> Option<Fault> {
        self.state().rule.as_mut().and_then(|rule| rule(request))
    }

    fn serve(&self, mut stream: TcpStream) -> io::Result<()> {
        self.state().connections += 1;
        let mut reader = BufReader::new(stream.try_clone()?);
        while let Some(request) = read_request(&mut reader) {
            self.state().requests.push(request.clone());
            let (status, body) = match self.fault(&request) {
                None => self.state().apply(&request),
                Some(Fault::Respond(status, body)) => (status, body.into()),
                Some(Fault::Disconnect) => break,
                Some(Fault::TruncatedBody) => {
                    return stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 100\r\n\r\nhalf");
                }
                Some(Fault::LostReply) => {
                    self.state().apply(&request);
                    break;
                }
                Some(Fault::Silence) => {
                    while self.fault(&request) == Some(Fault::Silence) {
                        std::thread::sleep(Duration::from_millis(50));
                    }
                    break;
                }
            };
            let head = format!(
                "HTTP/1.1 {status} Status\r\ncontent-length: {}\r\netag: \"1\"\r\nlast-modified: Mon, 01 Jan 2024 00:00:00 GMT\r\n\r\n",
                body.len()
            );
            let body = if request.method == "HEAD" { &[][..] } else { &body[..] };
            stream.write_all(&[head.as_bytes(), body].concat())?;
        }
        Ok(())
    }
}

/// Returns none at the end of the stream, and for anything but HTTP.
fn read_request(reader: &mut BufReader<TcpStream>) -> Option<Request> {
    reader.fill_buf().ok()?.first().filter(|byte| byte.is_ascii_uppercase())?;
    let mut lines = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let first = lines.next()?;
    let headers: Vec<String> = lines.collect();
    let length = headers.iter().find_map(|line| line.strip_prefix("content-length: ")?.parse::<usize>().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    reader.read_exact(&mut body).ok()?;

    let mut words = first.split(' ').map(str::to_owned);
    Some(Request { method: words.next()?, target: words.next()?, headers: headers.join("\n"), body })
}

impl State {
    fn apply(&mut self, request: &Request) -> (u16, Vec<u8>) {
        let target = request.target.replace("%2F", "/");
        let (path, query) = target.split_once('?').unwrap_or((target.as_str(), ""));
        let key = path.trim_start_matches("/bucket").trim_start_matches('/').to_owned();
        match request.method.as_str() {
            "PUT" if !request.headers.contains("x-amz-checksum-") => {
                (400, b"<Error><Code>InvalidRequest</Code></Error>".into())
            }
            "PUT" if request.headers.contains("if-none-match") && self.objects.contains_key(&key) => {
                (412, Vec::new())
            }
            "PUT" => {
                self.objects.insert(key, request.body.clone());
                (200, Vec::new())
            }
            "DELETE" => {
                self.objects.remove(&key);
                (204, Vec::new())
            }
            "POST" => (501, Vec::new()),
            _ if query.contains("list-type") => (200, self.list(query).into_bytes()),
            _ => self.objects.get(&key).map_or((404, Vec::new()), |object| (200, object.clone())),
        }
    }

    fn list(&self, query: &str) -> String {
        let parameter =
            |name: &str| query.split('&').find_map(|pair| pair.strip_prefix(name)).unwrap_or_default();
        let (prefix, after) =
            (parameter("prefix="), parameter("continuation-token=").max(parameter("start-after=")));
        let matching = self.objects.iter().filter(|(key, _)| key.starts_with(prefix) && key.as_str() > after);
        let mut page = String::new();
        for (index, (key, object)) in matching.take(3).enumerate() {
            page += &format!(
                "<Contents><Key>{key}</Key><Size>{}</Size><LastModified>2024-01-01T00:00:00Z</LastModified></Contents>",
                object.len()
            );
            if index == 2 {
                page += &format!("<NextContinuationToken>{key}</NextContinuationToken>");
            }
        }
        format!("<ListBucketResult>{page}</ListBucketResult>")
    }
}
