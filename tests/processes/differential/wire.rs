//! A connection without a driver, which sends parameters as text and reports the types that the server has inferred.

use std::io::{BufReader, Read, Write};

pub(super) trait Stream: Read + Write {}

impl<T: Read + Write> Stream for T {}

/// A statement with the declared types of its parameters, which are zero if untyped, and their values.
pub(super) struct Request {
    pub(super) text: String,
    pub(super) types: Vec<u32>,
    pub(super) values: Vec<String>,
}

#[derive(Debug, Default, PartialEq)]
pub(super) struct Reply {
    /// The SQLSTATE.
    pub(super) error: Option<String>,
    pub(super) parameters: Vec<u32>,
    pub(super) columns: Vec<u32>,
    pub(super) column_names: Vec<String>,
    /// The rows and the command tag, sorted.
    pub(super) rows: Vec<String>,
}

pub(super) struct Connection {
    stream: BufReader<Box<dyn Stream>>,
    /// The transaction status of the last ReadyForQuery.
    pub(super) status: u8,
}

fn message(kind: &[u8], body: &[u8]) -> Vec<u8> {
    [kind, &(body.len() as u32 + 4).to_be_bytes(), body].concat()
}

fn query(text: &str) -> Vec<u8> {
    message(b"Q", format!("{text}\0").as_bytes())
}

fn number(bytes: &[u8]) -> u32 {
    u32::from_be_bytes(bytes[..4].try_into().expect("four bytes"))
}

/// The names and types in a RowDescription.
fn columns(body: &[u8]) -> (Vec<String>, Vec<u32>) {
    let (mut rest, mut names, mut types) = (&body[2..], Vec::new(), Vec::new());
    while let Some(name_end) = rest.iter().position(|byte| *byte == 0) {
        names.push(rest[..name_end].escape_ascii().to_string());
        types.push(number(&rest[name_end + 7..]));
        rest = &rest[name_end + 19..];
    }
    (names, types)
}

impl Connection {
    pub(super) fn open(stream: Box<dyn Stream>, user: &str, database: &str) -> Self {
        let mut connection = Self { stream: BufReader::new(stream), status: 0 };
        connection
            .send(&message(b"", format!("\0\x03\0\0user\0{user}\0database\0{database}\0\0").as_bytes()));
        assert_eq!(connection.reply().error, None);
        connection
    }

    fn send(&mut self, messages: &[u8]) {
        self.stream.get_mut().write_all(messages).expect("the server reads");
    }

    fn reply(&mut self) -> Reply {
        let mut reply = Reply::default();
        loop {
            let mut header = [0; 5];
            self.stream.read_exact(&mut header).expect("a message");
            let mut body = vec![0; number(&header[1..]) as usize - 4];
            self.stream.read_exact(&mut body).expect("its body");
            match header[0] {
                b'E' => {
                    let state = body.split(|byte| *byte == 0).find_map(|field| field.strip_prefix(b"C"));
                    reply.error = state.map(|state| state.escape_ascii().to_string());
                }
                b't' => reply.parameters = body[2..].chunks(4).map(number).collect(),
                b'T' => (reply.column_names, reply.columns) = columns(&body),
                b'D' | b'C' => reply.rows.push(body.escape_ascii().to_string()),
                b'G' => self.send(&message(b"f", b"there is no data\0")),
                b'Z' => {
                    self.status = body[0];
                    reply.rows.sort_unstable();
                    return reply;
                }
                _ => {}
            }
        }
    }

    pub(super) fn run(&mut self, text: &str) -> Reply {
        self.send(&query(text));
        self.reply()
    }

    /// Prepares, describes and executes a statement, and rolls it back.
    pub(super) fn try_out(&mut self, Request { text, types, values }: &Request) -> Reply {
        let count = (values.len() as u16).to_be_bytes();
        let mut parse = [format!("\0{text}\0").as_bytes(), &count].concat();
        parse.extend(types.iter().flat_map(|oid| oid.to_be_bytes()));
        let mut bind = [&[0; 4][..], &count].concat();
        for value in values {
            bind.extend((value.len() as u32).to_be_bytes().into_iter().chain(value.bytes()));
        }
        bind.extend([0, 0]);

        let (begin, end) = match self.status {
            b'I' => ("BEGIN", "ROLLBACK"),
            _ => ("SAVEPOINT trial", "ROLLBACK TO trial; RELEASE trial"),
        };
        let extended = [
            message(b"P", &parse),
            message(b"D", b"S\0"),
            message(b"B", &bind),
            message(b"E", &[0; 5]),
            message(b"S", b""),
        ];
        self.send(&[query(begin), extended.concat(), query(end)].concat());
        let [_, reply, _] = [(); 3].map(|()| self.reply());
        reply
    }
}
