//! Statement lists, assignments, embedded commands and messages.

use super::parser::Parser;
use super::tree::{Command, IntoClause, Raise, Sql, Statement, StatementKind, Target};
use crate::ast::{self, Accessor, Expr, Ident};
use crate::error::{ParseError, Result};
use crate::token::Kind;

/// The deepest nesting of statements. The parser and the interpreter recurse.
const DEPTH_MAX: usize = 100;

const LEVELS: &[&str] = &["DEBUG", "LOG", "INFO", "NOTICE", "WARNING", "EXCEPTION"];
const RAISE_OPTIONS: &[&str] =
    &["ERRCODE", "MESSAGE", "DETAIL", "HINT", "COLUMN", "CONSTRAINT", "DATATYPE", "TABLE", "SCHEMA"];
const CURRENT_ITEMS: &[&str] = &["row_count", "pg_context"];
const STACKED_ITEMS: &[&str] = &[
    "returned_sqlstate",
    "message_text",
    "pg_exception_detail",
    "pg_exception_hint",
    "pg_exception_context",
    "column_name",
    "constraint_name",
    "pg_datatype_name",
    "table_name",
    "schema_name",
    "pg_context",
];

/// Splits a format at each `%` that is not doubled.
fn split_format(format: &str) -> Vec<String> {
    let (mut parts, mut part, mut chars) = (Vec::new(), String::new(), format.chars().peekable());
    while let Some(char) = chars.next() {
        match char == '%' && chars.next_if_eq(&'%').is_none() {
            true => parts.push(std::mem::take(&mut part)),
            false => part.push(char),
        }
    }
    parts.push(part);
    parts
}

impl Parser<'_> {
    pub(super) fn statements(&mut self) -> Result<Vec<Statement>> {
        if self.depth == DEPTH_MAX {
            return Err(ParseError::too_complex(format!("statements are nested more than {DEPTH_MAX} deep")));
        }
        self.depth += 1;
        let mut statements = Vec::new();
        while !self.is(&["end", "else", "elsif", "elseif", "when", "exception", ""]) {
            statements.push(Statement { line: self.line(), kind: self.statement()? });
            self.expect(";")?;
        }
        self.depth -= 1;
        Ok(statements)
    }

    fn statement(&mut self) -> Result<StatementKind> {
        let label = self.label()?;
        if self.is(&["declare", "begin"]) {
            return self.block(label).map(StatementKind::Block);
        }
        if label.is_some() || self.is(&["loop", "while", "for", "foreach"]) {
            return self.loop_statement(label);
        }
        if self.peek(1).is_any(&[":=", "=", "[", "."]) {
            return self.assignment();
        }

        self.at += 1;
        match &*self.previous().text.to_ascii_lowercase() {
            "if" => self.if_statement(),
            "case" => self.case_statement(),
            keyword @ ("exit" | "continue") => self.exit(keyword == "continue"),
            "return" => self.return_statement(),
            "raise" if self.is(&[";"]) => Ok(StatementKind::Reraise),
            "raise" => self.raise().map(StatementKind::Raise),
            "assert" => Ok(StatementKind::Assert {
                condition: self.expression(&[","])?,
                message: self.clause(",", &[])?,
            }),
            "execute" => self.execute(),
            "perform" => self
                .until(&[])
                .and_then(|text| self.sql(format!("SELECT {text}")))
                .map(StatementKind::Perform),
            "call" => self.call(),
            "get" => self.diagnostics(),
            "open" => self.cursor_with_source().map(|(cursor, source)| StatementKind::Open(cursor, source)),
            keyword @ ("fetch" | "move") => self.fetch(keyword == "fetch"),
            "close" => self.cursor().map(StatementKind::Close),
            keyword @ ("commit" | "rollback") => self.end_transaction(keyword == "commit"),
            "null" => Ok(StatementKind::Null),
            ";" => Err(ParseError::near(";", self.previous().start)),
            _ => self.sql_statement(),
        }
    }

    fn assignment(&mut self) -> Result<StatementKind> {
        let (start, (slot, mut fields)) = (self.at, self.variable()?);
        self.check_assignable(slot)?;
        if fields.len() <= 1 && self.take_any(&[":=", "="]).is_some() {
            return Ok(StatementKind::Assign(Target { slot, field: fields.pop() }, self.expression(&[])?));
        }

        self.at = start;
        let part = self.expression(&[":=", "="])?;
        let mut accessors: Vec<Accessor> =
            fields.into_iter().map(|name| Accessor::Field(Ident::quoted(name))).collect();
        match part.expr.as_deref() {
            Some(Expr::Indirection { accessors: more, .. }) => accessors.extend_from_slice(more),
            Some(Expr::Column(_)) => {}
            _ => return Err(self.unexpected()),
        }
        self.expect_any(&[":=", "="])?;
        Ok(StatementKind::AssignPart { slot, accessors, part, value: self.expression(&[])? })
    }

    fn optional_into(&mut self) -> Result<Option<IntoClause>> {
        if !self.take("into") {
            return Ok(None);
        }
        Ok(Some(IntoClause { is_strict: self.take("strict"), targets: self.list(",", Self::target)? }))
    }

    /// A SQL statement whose first token has been read. Its `INTO` clause may stand anywhere.
    fn sql_statement(&mut self) -> Result<StatementKind> {
        let (mut start, mut text, mut into) = (self.previous().start, String::new(), None);
        // The open BEGIN ATOMIC, and each CASE within it.
        let mut depth = 0_usize;
        while !(self.is(&[""]) || depth == 0 && self.is(&[";"])) {
            if self.is(&["into"]) && !self.previous().is_any(&["insert", "merge", "as", "."]) {
                if into.is_some() {
                    return Err(self.invalid("INTO specified more than once"));
                }
                text += &self.text[start..self.peek(0).start];
                into = self.optional_into()?;
                start = self.peek(0).start;
                continue;
            }
            depth += usize::from(
                self.is(&["atomic"]) && self.previous().is_any(&["begin"]) || depth > 0 && self.is(&["case"]),
            );
            depth = depth.saturating_sub(usize::from(self.is(&["end"])));
            self.at += 1;
        }
        text += &self.text[start..self.peek(0).start];
        Ok(StatementKind::Run(Command::Static(self.sql(text.trim_end().to_owned())?), into))
    }

    fn using(&mut self) -> Result<Vec<Sql>> {
        if self.take("using") {
            self.list(",", |parser| parser.expression(&[",", "into", "loop"]))
        } else {
            Ok(Vec::new())
        }
    }

    fn execute(&mut self) -> Result<StatementKind> {
        let (text, into, params) =
            (self.expression(&["into", "using"])?, self.optional_into()?, self.using()?);
        let into = if into.is_some() { into } else { self.optional_into()? };
        Ok(StatementKind::Run(Command::Dynamic { text, params }, into))
    }

    /// The query of `FOR`, `OPEN` or `RETURN QUERY`.
    pub(super) fn query(&mut self, stops: &[&str]) -> Result<Command> {
        if let Some(text) = self.clause("execute", &["using", "loop"])? {
            return Ok(Command::Dynamic { text, params: self.using()? });
        }
        let text = self.until(stops)?;
        self.sql(text.to_owned()).map(Command::Static)
    }

    fn call(&mut self) -> Result<StatementKind> {
        let text = format!("CALL {}", self.until(&[])?);
        let Some((ast::Statement::Call(call), _)) =
            crate::script_in(self.header.dialect, &text, &|_| false)?.statements.pop()
        else {
            return Ok(StatementKind::Run(Command::Static(self.sql(text)?), None));
        };
        let target = |arg: &Expr| {
            let parts = match arg {
                Expr::Column(name) => {
                    name.qualifiers.iter().chain([&name.last]).map(|part| part.name.clone()).collect()
                }
                Expr::Param(number) => vec![format!("${number}")],
                _ => return None,
            };
            let (slot, fields) = self.resolve(&parts)?;
            (fields.len() <= 1).then(|| Target { slot, field: fields.first().cloned() })
        };
        let targets = call.args.iter().map(target).collect();
        Ok(StatementKind::Call(self.sql(text)?, call, targets))
    }

    fn end_transaction(&mut self, commits: bool) -> Result<StatementKind> {
        let mut chains = false;
        if self.take("and") {
            chains = !self.take("no");
            self.expect("chain")?;
        }
        Ok(StatementKind::EndTransaction { commits, chains })
    }

    fn diagnostics(&mut self) -> Result<StatementKind> {
        let is_stacked = self.take_any(&["current", "stacked"]) == Some("stacked");
        self.expect("diagnostics")?;
        let items = self.list(",", |parser| {
            let target = parser.target()?;
            parser.expect_any(&[":=", "="])?;
            Ok((
                target,
                parser.expect_any(if is_stacked { STACKED_ITEMS } else { CURRENT_ITEMS })?.to_owned(),
            ))
        })?;
        Ok(StatementKind::Diagnostics { is_stacked, items })
    }

    fn raise(&mut self) -> Result<Raise> {
        let level = self.take_any(LEVELS).unwrap_or("EXCEPTION");
        let mut raise =
            Raise { level, condition: None, format: Vec::new(), args: Vec::new(), options: Vec::new() };
        if self.peek(0).kind == Kind::String {
            raise.format = split_format(&self.string()?);
            while let Some(arg) = self.clause(",", &[",", "using"])? {
                raise.args.push(arg);
            }
            if raise.args.len() + 1 != raise.format.len() {
                let amount = if raise.args.len() < raise.format.len() { "few" } else { "many" };
                return Err(self.invalid(format!("too {amount} parameters specified for RAISE")));
            }
        } else if !self.is(&["using"]) {
            raise.condition = Some(self.condition()?);
        }

        if self.take("using") {
            raise.options = self.list(",", |parser| {
                let option = parser.expect_any(RAISE_OPTIONS)?;
                parser.expect_any(&[":=", "="])?;
                Ok((option, parser.expression(&[","])?))
            })?;
        }
        Ok(raise)
    }
}
