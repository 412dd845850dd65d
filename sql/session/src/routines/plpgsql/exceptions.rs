//! Blocks with their exception handlers; `RAISE`, `ASSERT` and diagnostics.

use super::{Flow, Interpreter};
use crate::Settings;
use crate::notices::Notices;
use crate::routines::Location;
use std::collections::BTreeMap;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::NamedOption;
use trandb_sql_types::parse::plpgsql::{Block, Raise, Sql, Target, is_sqlstate, sqlstates};
use trandb_sql_types::value::Value;

const ASSERT_FAILURE: &str = "P0004";
const WITHOUT_ACTIVE_HANDLER: &str = "0Z002";

/// After these the statement must end, or the transaction may be lost. No handler catches them, unless they come from `RAISE`.
const FATAL: [&str; 6] = [
    state::QUERY_CANCELED,
    state::SERIALIZATION_FAILURE,
    state::STATEMENT_COMPLETION_UNKNOWN,
    state::CANNOT_CONNECT_NOW,
    state::ADMIN_SHUTDOWN,
    state::INVALID_AUTHORIZATION,
];

/// None is `OTHERS`. A code that ends in three zeros matches its whole class.
fn matches(condition: Option<&str>, code: &str) -> bool {
    match condition {
        None => ![state::QUERY_CANCELED, ASSERT_FAILURE].contains(&code),
        Some(condition) => code.starts_with(condition.strip_suffix("000").unwrap_or(condition)),
    }
}

fn context_line((title, line, statement): &Location) -> String {
    format!("{title} line {line} at {statement}")
}

fn code_of(condition: &str) -> Result<&str> {
    let code = if is_sqlstate(condition) { Some(condition) } else { sqlstates(condition).next() };
    code.ok_or_else(|| {
        SqlError::new(state::UNDEFINED_OBJECT, format!("unrecognized exception condition \"{condition}\""))
    })
}

fn raised(level: &str, mut options: BTreeMap<&str, String>) -> Result<SqlError> {
    let condition = options.remove("ERRCODE");
    let condition = condition.as_deref().unwrap_or(match level {
        "EXCEPTION" => state::RAISE_EXCEPTION,
        "WARNING" => "01000",
        _ => "00000",
    });
    let error = SqlError::raised(
        code_of(condition)?,
        options.remove("MESSAGE").unwrap_or_else(|| condition.to_owned()),
    );
    Ok(options.into_iter().fold(error, |error, (option, text)| match option {
        "DETAIL" => error.detail(text),
        "HINT" => error.hint(text),
        "COLUMN" => error.column(text),
        "CONSTRAINT" => error.constraint(text),
        "DATATYPE" => error.data_type(text),
        "TABLE" => error.table(text),
        _ => error.schema(text),
    }))
}

fn stacked_item<'e>(error: &'e SqlError, item: &str) -> &'e str {
    let fields = error.fields();
    let field = match item {
        "returned_sqlstate" => return error.code(),
        "message_text" => return &fields.message,
        "pg_exception_detail" => &fields.detail,
        "pg_exception_hint" => &fields.hint,
        "pg_exception_context" => &fields.context,
        "column_name" => &fields.column,
        "constraint_name" => &fields.constraint,
        "pg_datatype_name" => &fields.data_type,
        "table_name" => &fields.table,
        _ => &fields.schema,
    };
    field.as_deref().unwrap_or_default()
}

pub(super) fn flag_setting(settings: &Settings, name: &str) -> Option<bool> {
    NamedOption { name: String::new(), value: Some(settings.get(name)?.to_owned()) }.is_on()
}

/// The severity with which an optional check is enabled.
pub(super) fn extra_check_level(settings: &Settings, check: &str) -> Option<&'static str> {
    if !settings.known().has_extra_checks {
        return None;
    }
    let is_listed =
        |setting: &str| settings.all().get(setting).is_some_and(|list| list == "all" || list.contains(check));
    [("plpgsql.extra_errors", "ERROR"), ("plpgsql.extra_warnings", "WARNING")]
        .into_iter()
        .find_map(|(setting, level)| is_listed(setting).then_some(level))
}

/// Reports the violation of an optional check.
pub(super) fn extra_check(
    settings: &Settings,
    notices: &mut Notices,
    check: &str,
    violation: SqlError,
) -> Result<()> {
    match extra_check_level(settings, check) {
        Some("ERROR") => return Err(violation),
        Some(level) => notices.add(level, violation),
        None => {}
    }
    Ok(())
}

impl<'a> Interpreter<'a> {
    pub(super) async fn block(&mut self, block: &'a Block) -> Result<Flow> {
        for slot in &block.variables {
            self.declare(*slot, self.program.variables[*slot].default.as_ref()).await?;
        }
        let flow = if block.handlers.is_empty() {
            self.statements(&block.body).await
        } else {
            Box::pin(self.guarded(block)).await
        };
        flow.map(
            |flow| if matches!(flow, Flow::Exit(depth) if depth == block.depth) { Flow::Next } else { flow },
        )
    }

    /// Runs a block's body in a subtransaction.
    async fn guarded(&mut self, block: &'a Block) -> Result<Flow> {
        let savepoint = self.call.session.push_savepoint(String::new()).await?;
        let may_commit = std::mem::take(&mut self.call.session.nesting.may_commit);
        let result = self.statements(&block.body).await;
        let session = self.call.change_session();
        session.nesting.may_commit = may_commit;

        let error = match result {
            Ok(flow) => return session.release_savepoint(savepoint).await.map(|()| flow),
            Err(error) => session.with_schema_name(session.redacted(error)).await,
        };
        if !session.abandon_savepoint(savepoint).await || FATAL.contains(&error.state()) {
            return Err(error);
        }
        let catches = |conditions: &[Option<String>]| {
            conditions.iter().any(|condition| matches(condition.as_deref(), error.code()))
        };
        let Some(handler) = block.handlers.iter().find(|handler| catches(&handler.conditions)) else {
            return Err(error);
        };

        let error = self.located(error);
        self.define(block.sqlstate, (error.code().into(), Type::Text));
        self.define(block.sqlstate + 1, (Value::text(&*error.fields().message), Type::Text));
        let outer = self.caught.replace(error);
        let flow = self.statements(&handler.body).await;
        self.caught = outer;
        flow
    }

    /// Adds the running statement to the context of an error.
    pub(super) fn located(&mut self, error: SqlError) -> SqlError {
        match self.call.session.routines.stack.last() {
            Some(location) if !std::mem::take(&mut self.is_located) => {
                error.in_function(&context_line(location))
            }
            _ => error,
        }
    }

    pub(super) fn reraise(&mut self) -> SqlError {
        self.is_located = self.caught.is_some();
        let message = "RAISE without parameters cannot be used outside an exception handler";
        self.caught.clone().unwrap_or_else(|| SqlError::new(WITHOUT_ACTIVE_HANDLER, message))
    }

    pub(super) async fn raise(&mut self, raise: &Raise) -> Result<()> {
        let mut options: BTreeMap<&str, String> =
            raise.condition.iter().map(|condition| ("ERRCODE", condition.clone())).collect();
        if let Some((first, parts)) = raise.format.split_first() {
            let mut message = first.clone();
            for (arg, part) in raise.args.iter().zip(parts) {
                let text = self.evaluate_text(arg).await?;
                trandb_sql_types::budget::reserve(text.as_ref().map_or(0, String::len))?;
                message.extend([text.as_deref().unwrap_or("<NULL>"), part]);
            }
            options.insert("MESSAGE", message);
        }
        for (option, value) in &raise.options {
            let missing =
                || SqlError::new(state::NULL_VALUE_NOT_ALLOWED, "RAISE statement option cannot be null");
            if options.insert(option, self.evaluate_text(value).await?.ok_or_else(missing)?).is_some() {
                return Err(SqlError::new(
                    state::SYNTAX_ERROR,
                    format!("RAISE option already specified: {option}"),
                ));
            }
        }

        let report = raised(raise.level, options)?;
        if raise.level == "EXCEPTION" {
            return Err(report);
        }
        if raise.level == "INFO" || self.call.session.settings.shows_messages_of(raise.level) {
            self.call.session.notices.add(raise.level, report);
        }
        Ok(())
    }

    pub(super) async fn assert(&mut self, condition: &Sql, message: Option<&Sql>) -> Result<()> {
        if flag_setting(&self.call.session.settings, "plpgsql.check_asserts") == Some(false)
            || self.holds(Some(condition)).await?
        {
            return Ok(());
        }
        let message = if let Some(message) = message { self.evaluate_text(message).await? } else { None };
        Err(SqlError::new(ASSERT_FAILURE, message.as_deref().unwrap_or("assertion failed")))
    }

    pub(super) fn diagnostics(&mut self, is_stacked: bool, items: &[(Target, String)]) -> Result<()> {
        if is_stacked && self.caught.is_none() {
            return Err(SqlError::new(
                WITHOUT_ACTIVE_HANDLER,
                "GET STACKED DIAGNOSTICS cannot be used outside an exception handler",
            ));
        }
        for (target, item) in items {
            let value = match (&**item, &self.caught) {
                ("row_count", _) => (Value::Int(self.row_count as i64), Type::Int8),
                ("pg_context", _) | (_, None) => {
                    let lines: Vec<String> =
                        self.call.session.routines.stack.iter().rev().map(context_line).collect();
                    (lines.join("\n").into(), Type::Text)
                }
                (item, Some(error)) => (stacked_item(error, item).into(), Type::Text),
            };
            self.assign(target, value)?;
        }
        Ok(())
    }
}
