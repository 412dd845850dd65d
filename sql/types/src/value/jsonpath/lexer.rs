//! Splits a JSON path into tokens.

use super::syntax_error;
use crate::budget::reserve;
use crate::error::{Result, SqlError, state};
use crate::value::Decimal;

/// Each symbol comes before those that it begins with.
const SYMBOLS: [&str; 27] = [
    "&&", "||", "**", "==", "!=", "<>", "<=", ">=", "<", ">", "!", "?", "%", "$", ".", "[", "]", "{", "}",
    "(", ")", "@", ",", "*", "-", "+", "/",
];

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Token {
    Symbol(&'static str),
    /// A keyword or an unquoted key.
    Word(String),
    String(String),
    Variable(String),
    Number(Decimal),
}

fn is_of_word(character: char) -> bool {
    !character.is_ascii_whitespace() && !"?%$.[]{}()|&!=<>@#,*:-+/\"".contains(character)
}

struct Lexer<'a>(&'a str);

impl Lexer<'_> {
    fn eat(&mut self, prefix: &str) -> bool {
        self.0.strip_prefix(prefix).map(|rest| self.0 = rest).is_some()
    }

    fn next_if(&mut self, test: impl Fn(char) -> bool) -> Option<char> {
        let next = self.0.chars().next().filter(|next| test(*next))?;
        self.0 = &self.0[next.len_utf8()..];
        Some(next)
    }

    fn digits(&mut self) -> usize {
        std::iter::from_fn(|| self.next_if(|next| next.is_ascii_digit())).count()
    }

    fn hexadecimal(&mut self, min: usize, max: usize) -> Result<u32> {
        let digits: String =
            std::iter::from_fn(|| self.next_if(|next| next.is_ascii_hexdigit())).take(max).collect();
        u32::from_str_radix(&digits, 16)
            .ok()
            .filter(|_| digits.len() >= min)
            .ok_or_else(|| syntax_error("invalid escape sequence"))
    }

    /// The code after `\u`.
    fn code(&mut self) -> Result<u32> {
        if !self.eat("{") {
            return self.hexadecimal(4, 4);
        }
        let code = self.hexadecimal(1, 6)?;
        if self.eat("}") { Ok(code) } else { Err(syntax_error("invalid escape sequence")) }
    }

    /// The character that a backslash introduces.
    fn escaped(&mut self) -> Result<char> {
        let code =
            match self.next_if(|_| true).ok_or_else(|| syntax_error("unexpected end after backslash"))? {
                'x' => self.hexadecimal(2, 2)?,
                'u' => match self.code()? {
                    high @ 0xd800..0xdc00 if self.eat("\\u") => match self.code()? {
                        low @ 0xdc00..0xe000 => 0x10000 + ((high & 0x3ff) << 10 | low & 0x3ff),
                        _ => high,
                    },
                    code => code,
                },
                // These letters name the control characters 8 to 13.
                other => "btnvfr".find(other).map_or(other.into(), |at| 8 + at as u32),
            };
        match char::from_u32(code) {
            Some('\0') => {
                Err(SqlError::new(state::UNTRANSLATABLE_CHARACTER, "unsupported Unicode escape sequence"))
            }
            Some(character) => Ok(character),
            None => Err(SqlError::new(
                state::INVALID_TEXT_REPRESENTATION,
                "invalid Unicode code point in jsonpath input",
            )),
        }
    }

    fn text(&mut self, continues: fn(char) -> bool) -> Result<String> {
        let mut text = String::new();
        while let Some(next) = self.next_if(continues) {
            text.push(if next == '\\' { self.escaped()? } else { next });
        }
        Ok(text)
    }

    fn string(&mut self) -> Result<String> {
        let text = self.text(|next| next != '"')?;
        if self.eat("\"") { Ok(text) } else { Err(syntax_error("unterminated quoted string")) }
    }

    fn number(&mut self) -> Result<Decimal> {
        let start = self.0;
        let mut is_valid = self.digits() < 2 || !start.starts_with('0');
        if self.eat(".") {
            self.digits();
        }
        if self.eat("e") || self.eat("E") {
            self.next_if(|next| next == '+' || next == '-');
            is_valid &= self.digits() > 0;
        }
        if !is_valid || self.0.starts_with(is_of_word) {
            return Err(syntax_error("invalid numeric literal"));
        }
        let number = Decimal::input(&start[..start.len() - self.0.len()])?;
        reserve(number.weight()).map(|()| number)
    }

    fn token(&mut self) -> Result<Token> {
        if self.0.strip_prefix('.').unwrap_or(self.0).starts_with(|next: char| next.is_ascii_digit()) {
            return self.number().map(Token::Number);
        }
        if self.0.starts_with(is_of_word) {
            return self.text(is_of_word).map(Token::Word);
        }
        match SYMBOLS.into_iter().find(|symbol| self.eat(symbol)) {
            Some("$") if self.eat("\"") => self.string().map(Token::Variable),
            Some("$") if self.0.starts_with(is_of_word) => self.text(is_of_word).map(Token::Variable),
            Some(symbol) => Ok(Token::Symbol(symbol)),
            None if self.eat("\"") => self.string().map(Token::String),
            None => Err(syntax_error("syntax error")),
        }
    }
}

pub(super) fn tokens(text: &str) -> Result<Vec<Token>> {
    let (mut lexer, mut tokens) = (Lexer(text.trim_ascii_start()), Vec::new());
    while !lexer.0.is_empty() {
        reserve(size_of::<Token>())?;
        if lexer.eat("/*") {
            lexer.0 = lexer.0.split_once("*/").ok_or_else(|| syntax_error("unterminated comment"))?.1;
        } else {
            tokens.push(lexer.token()?);
        }
        lexer.0 = lexer.0.trim_ascii_start();
    }
    Ok(tokens)
}
