//! Splits SQL text into statements, as `psql` does: at semicolons outside of quotes, comments, parentheses and `BEGIN ATOMIC` bodies.
//!
//! The text is read as it is needed, so a dump of any size takes the memory of one statement.

use std::io::{self, BufRead, Read, Write};

/// Maximum size of a statement or row, as in the server. It also bounds an unclosed quote.
const STATEMENT_BYTES_MAX: usize = 64 << 20;

/// Words that are kept of each statement: enough to classify it.
const WORDS_MAX: usize = 16;

/// One statement, without its semicolon and the comments before it; or a line that begins with a backslash.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct Statement {
    pub(crate) text: String,
    /// The line on which it begins, starting at 1.
    pub(crate) line: u64,
    /// Its first keywords, names and commas outside of parentheses; in upper case unless quoted.
    pub(crate) words: Vec<String>,
}

/// Follows the keywords of a routine's `BEGIN ATOMIC … END`.
#[derive(Default)]
struct AtomicBody {
    is_open: bool,
    previous: Vec<u8>,
}

impl AtomicBody {
    /// Processes the next token outside of parentheses. Unlike the `END` of a `CASE`, the body's appears where a statement could begin.
    fn follow(&mut self, token: &[u8]) {
        let token = token.to_ascii_uppercase();
        match (&self.previous[..], &token[..]) {
            (b"BEGIN", b"ATOMIC") if !self.is_open => {
                (self.is_open, self.previous) = (true, b";".to_vec());
                return;
            }
            (b";", b"END") => self.is_open = false,
            _ => {}
        }
        self.previous = token;
    }
}

fn defines_routine(words: &[String]) -> bool {
    let mut words = words.iter().map(String::as_str).filter(|word| !matches!(*word, "OR" | "REPLACE"));
    words.next() == Some("CREATE") && matches!(words.next(), Some("FUNCTION" | "PROCEDURE"))
}

/// Reads statements incrementally from SQL text.
pub(crate) struct Script<R> {
    input: R,
    /// The current line, from 1.
    line: u64,
    text: Vec<u8>,
}

impl<R: BufRead> Script<R> {
    pub(crate) fn new(input: R) -> Self {
        Self { input, line: 1, text: Vec::new() }
    }

    pub(crate) fn line(&self) -> u64 {
        self.line
    }

    /// The next statement; none at the end.
    pub(crate) fn next(&mut self) -> io::Result<Option<Statement>> {
        let (mut line, mut words, mut depth) = (None, Vec::new(), 0_usize);
        let mut body = AtomicBody::default();
        loop {
            if line.is_none() {
                self.text.clear();
            }
            let (start, start_line) = (self.text.len(), self.line);
            let Some(byte) = self.take_if(|_| true)? else { break };
            match byte {
                b';' if body.is_open => {}
                b';' if depth == 0 && line.is_some() => {
                    self.text.pop();
                    break;
                }
                b';' if depth == 0 => continue,
                _ if byte.is_ascii_whitespace() => continue,
                b'-' if self.take(b'-')? => {
                    self.rest_of_line()?;
                    continue;
                }
                b'/' if self.take(b'*')? => {
                    self.block_comment()?;
                    continue;
                }
                b'\\' if line.is_none() => {
                    line = Some(start_line);
                    self.rest_of_line()?;
                    break;
                }
                b'(' => depth += 1,
                b')' => depth = depth.saturating_sub(1),
                b'\'' | b'"' => self.quoted(byte, false)?,
                b'$' => self.dollar_quoted(start)?,
                _ if is_name_start(byte) => self.word(start)?,
                _ => {}
            }
            line.get_or_insert(start_line);
            if depth == 0 && defines_routine(&words) {
                body.follow(&self.text[start..]);
            }
            if depth == 0 && words.len() < WORDS_MAX && (is_name_start(byte) || b"\",".contains(&byte)) {
                let word = String::from_utf8_lossy(&self.text[start..]);
                words.push(if byte == b'"' { word.into_owned() } else { word.to_ascii_uppercase() });
            }
        }
        let Some(line) = line else { return Ok(None) };
        if body.is_open {
            return Err(invalid(&format!("BEGIN ATOMIC in the statement on line {line} has no END")));
        }
        let text = String::from_utf8(std::mem::take(&mut self.text))
            .map_err(|_| invalid("the statement is not UTF-8: save the file as UTF-8"))?;
        if text.contains('\0') {
            return Err(invalid("the statement contains a zero byte"));
        }
        Ok(Some(Statement { text, line, words }))
    }

    /// Whether only white space is left.
    pub(crate) fn is_at_end(&mut self) -> io::Result<bool> {
        while self.take_if(|byte| byte.is_ascii_whitespace())?.is_some() {}
        Ok(self.input.fill_buf()?.is_empty())
    }

    /// Passes on the rows that follow a `COPY ... FROM STDIN`: from the next line up to a line `\.`.
    pub(crate) fn copy_rows(&mut self, out: &mut dyn Write) -> io::Result<()> {
        self.text.clear();
        self.rest_of_line()?;
        if !(self.text.trim_ascii().is_empty() || self.text.trim_ascii().starts_with(b"--")) {
            return Err(invalid("nothing may follow COPY ... FROM STDIN on its line"));
        }
        let (has_return, has_feed) = (self.take(b'\r')?, self.take(b'\n')?);
        let line_end = if has_return && !has_feed { b'\r' } else { b'\n' };
        loop {
            self.text.clear();
            self.input.by_ref().take(STATEMENT_BYTES_MAX as u64).read_until(line_end, &mut self.text)?;
            self.line += u64::from(self.text.last() == Some(&line_end));
            if self.text.is_empty() {
                return Err(invalid("the rows of COPY do not end with a line \\.: is the file truncated?"));
            }
            if self.text.trim_ascii_end() == b"\\." {
                return Ok(());
            }
            out.write_all(&self.text)?;
        }
    }

    /// Consumes the next byte and appends it to the text, if it satisfies `is_wanted`.
    fn take_if(&mut self, is_wanted: impl Fn(u8) -> bool) -> io::Result<Option<u8>> {
        let Some(byte) = self.input.fill_buf()?.first().copied().filter(|&byte| is_wanted(byte)) else {
            return Ok(None);
        };
        if self.text.len() == STATEMENT_BYTES_MAX {
            let limit = STATEMENT_BYTES_MAX >> 20;
            return Err(invalid(&format!("a statement has more than {limit} MiB: is a quote never closed?")));
        }
        self.input.consume(1);
        self.text.push(byte);
        let is_line_end = byte == b'\n' || (byte == b'\r' && self.input.fill_buf()?.first() != Some(&b'\n'));
        self.line += u64::from(is_line_end);
        Ok(Some(byte))
    }

    fn take(&mut self, wanted: u8) -> io::Result<bool> {
        Ok(self.take_if(|byte| byte == wanted)?.is_some())
    }

    /// Consumes the next byte of a quote or comment that began on `line`. Fails at the end of the input.
    fn within(&mut self, what: &str, line: u64) -> io::Result<u8> {
        self.take_if(|_| true)?.ok_or_else(|| invalid(&format!("the {what} on line {line} is never closed")))
    }

    fn rest_of_line(&mut self) -> io::Result<()> {
        while self.take_if(|byte| !b"\r\n".contains(&byte))?.is_some() {}
        Ok(())
    }

    fn block_comment(&mut self) -> io::Result<()> {
        let (line, mut depth) = (self.line, 1_usize);
        while depth > 0 {
            match self.within("comment", line)? {
                b'*' if self.take(b'/')? => depth -= 1,
                b'/' if self.take(b'*')? => depth += 1,
                _ => {}
            }
        }
        Ok(())
    }

    fn quoted(&mut self, quote: u8, has_escapes: bool) -> io::Result<()> {
        let line = self.line;
        loop {
            let byte = self.within("quote", line)?;
            if byte == b'\\' && has_escapes {
                self.within("quote", line)?;
            } else if byte == quote && !self.take(quote)? {
                return Ok(());
            }
        }
    }

    /// A string such as `$tag$...$tag$`, if one begins at `start`.
    fn dollar_quoted(&mut self, start: usize) -> io::Result<()> {
        if self.take_if(is_name_start)?.is_some() {
            while self.take_if(|byte| is_name_start(byte) || byte.is_ascii_digit())?.is_some() {}
        }
        if !self.take(b'$')? {
            return Ok(());
        }
        let (line, tag, body) = (self.line, self.text[start..].to_vec(), self.text.len());
        while !self.text[body..].ends_with(&tag) {
            self.within("dollar quote", line)?;
        }
        Ok(())
    }

    /// A keyword or name, or a string such as `E'\''`.
    fn word(&mut self, start: usize) -> io::Result<()> {
        while self.take_if(|byte| is_name_start(byte) || byte.is_ascii_digit() || byte == b'$')?.is_some() {}
        if self.text[start..].eq_ignore_ascii_case(b"e") && self.take(b'\'')? {
            self.quoted(b'\'', true)?;
        }
        Ok(())
    }
}

fn is_name_start(byte: u8) -> bool {
    byte.is_ascii_alphabetic() || byte == b'_' || !byte.is_ascii()
}

fn invalid(message: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, message)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(text: &str) -> Result<Vec<(u64, String)>, String> {
        let mut script = Script::new(text.as_bytes());
        let statements = std::iter::from_fn(|| script.next().transpose());
        statements.map(|next| next.map(|it| (it.line, it.text)).map_err(|error| error.to_string())).collect()
    }

    #[test]
    fn semicolons_in_quotes_comments_and_parentheses_do_not_end_a_statement() {
        for first in [
            "SELECT ';', 'it''s;', \";\"\"\"",
            r"SELECT E'\';', '\', type';'",
            "SELECT $$;$$, $a$ $$; $a$, $1, a$b$",
            "SELECT /* ; /* ; */ ; */ 1 - 2 / 3",
            "SELECT (1; 2)",
            "SELECT begin atomic",
            "CREATE PROCEDURE p() BEGIN ATOMIC END",
            "create or replace function f() returns int begin /**/ atomic select case when a then atomic end; select 1 as end; end",
        ] {
            let expected = vec![(1, first.to_owned()), (1, "SELECT 2".to_owned())];
            assert_eq!(split(&format!("{first}; ;SELECT 2")), Ok(expected));
        }
    }

    #[test]
    fn line_numbers_are_correct_with_any_line_ending() {
        for end in ["\n", "\r\n", "\r"] {
            let text =
                ["-- it's;", "\\restrict x", "SELECT -- ;", "1;", "", "/* */ SELECT 2; -- end"].join(end);
            let lines: Vec<u64> = split(&text).expect("is closed").iter().map(|(line, _)| *line).collect();
            assert_eq!(lines, [2, 3, 6], "{end:?}");
        }
        assert!(split("CREATE PROCEDURE p() BEGIN ATOMIC SELECT 1;").is_err());
        assert_eq!(split("SELECT 1;\nSELECT 'a;\n\n"), Err("the quote on line 2 is never closed".to_owned()));
    }

    #[test]
    fn the_rows_of_a_copy_are_not_statements() {
        for end in ["\n", "\r\n", "\r"] {
            let text = ["copy \"T\" (a, b) from stdin;", "it's;", "\\.", "SELECT 1"].join(end);
            let mut script = Script::new(text.as_bytes());
            let copy = script.next().expect("is text").expect("is there");
            assert_eq!(copy.words, ["COPY", "\"T\"", "FROM", "STDIN"]);
            let mut rows = Vec::new();
            script.copy_rows(&mut rows).expect("memory");
            assert_eq!(rows, format!("it's;{end}").as_bytes());
            assert_eq!(script.next().expect("is text").map(|next| next.line), Some(4));
        }
    }
}
