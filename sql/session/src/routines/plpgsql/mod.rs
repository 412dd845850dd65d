//! The interpreter of PL/pgSQL. It walks the syntax tree; expressions and SQL go through the call's [`Activation`].

mod commands;
mod cursors;
mod exceptions;
mod in_place;
mod loops;
mod results;
mod variables;

pub(crate) use variables::{check_declarations, pass_trigger};

use super::Activation;
use crate::planning::demand::Demand;
use crate::statement_result::Typed;
use futures_util::future::BoxFuture;
use trandb_api::boxed;
use trandb_sql_expr::functions::variables::Declared;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::plpgsql::{Program, Slot, Sql, Statement, StatementKind, Target};
use trandb_sql_types::value::Value;

const CASE_NOT_FOUND: &str = "20000";

/// How execution continues after a statement.
enum Flow {
    Next,
    /// Leaves the block or loop at this depth.
    Exit(usize),
    Continue(usize),
    Return(Option<Typed>),
}

struct Interpreter<'a> {
    call: Activation<'a>,
    program: &'a Program,
    returns: Declared,
    /// The slot of `FOUND`.
    found: Slot,
    /// For each variable, whether it takes the type of each row that is assigned to it.
    is_record: Vec<bool>,
    /// For each variable, the bytes that it may gain in place before its size is checked again.
    unmeasured_budget: Vec<usize>,
    row_count: u64,
    /// The rows that a set-returning function has produced.
    set: Vec<Value>,
    /// The error that the innermost running handler has caught.
    caught: Option<SqlError>,
    /// The error in flight already names this function in its context.
    is_located: bool,
}

/// Runs a function whose parameters are set.
pub(crate) async fn run<'a>(
    mut call: Activation<'a>,
    program: &'a Program,
    returns: Declared,
) -> Result<Value> {
    let (found, count) = (call.values.len(), program.variables.len());
    call.values.push(Value::Bool(false));
    call.types.extend([(Type::Bool, Modifier::NONE), returns]);
    call.values.resize(count, Value::Null);
    call.types.resize(count, (Type::Text, Modifier::NONE));
    call.session.routines.stack.push((call.code.title.clone(), 0, ""));

    let is_record = call.types.iter().map(|(ty, _)| *ty == Type::Record).collect();
    let mut interpreter = Interpreter {
        call,
        program,
        returns,
        found,
        is_record,
        unmeasured_budget: Vec::new(),
        row_count: 0,
        set: Vec::new(),
        caught: None,
        is_located: false,
    };
    let flow = interpreter.statements(std::slice::from_ref(&program.body)).await;
    let result = flow.and_then(|flow| interpreter.result(flow)).map_err(|error| interpreter.located(error));
    interpreter.call.session.routines.stack.pop();
    result
}

impl<'a> Interpreter<'a> {
    fn statements(&mut self, mut statements: &'a [Statement]) -> BoxFuture<'_, Result<Flow>> {
        boxed(|| async move {
            loop {
                self.call.step().await?;
                let Some((statement, rest)) = self.assign_leading(statements)?.split_first() else {
                    return Ok(Flow::Next);
                };
                match self.statement(&statement.kind).await? {
                    Flow::Next => statements = rest,
                    flow => return Ok(flow),
                }
            }
        })
    }

    /// Runs the leading assignments that need not wait, and returns the other statements. The first of these becomes the running one.
    fn assign_leading(&mut self, mut statements: &'a [Statement]) -> Result<&'a [Statement]> {
        while let [statement, rest @ ..] = statements {
            if let Some((_, line, name)) = self.call.session.routines.stack.last_mut() {
                (*line, *name) = (statement.line, statement.kind.name());
            }
            let StatementKind::Assign(target, value) = &statement.kind else { break };
            let Some(value) =
                (if self.is_array(target) { None } else { self.call.evaluate_at_once(value)? })
            else {
                break;
            };
            self.assign(target, value)?;
            self.call.count_step()?;
            statements = rest;
        }
        Ok(statements)
    }

    fn is_array(&self, target: &Target) -> bool {
        target.field.is_none() && matches!(self.call.types[target.slot].0, Type::Array(_))
    }

    async fn statement(&mut self, statement: &'a StatementKind) -> Result<Flow> {
        use StatementKind as S;
        match statement {
            S::Block(block) => return boxed(|| self.block(block)).await,
            S::Loop(repeated) => return boxed(|| self.repeat(repeated)).await,
            S::If { branches, otherwise } => return self.branch(branches, Some(otherwise)).await,
            S::Case { operand, branches, otherwise } => {
                if let Some((slot, operand)) = operand {
                    let (value, ty) = self.call.evaluate(operand).await?;
                    self.define(*slot, (value, if ty == Type::Unknown { Type::Text } else { ty }));
                }
                return self.branch(branches, otherwise.as_deref()).await;
            }
            S::Exit { depth, continues, condition } => {
                if self.holds(condition.as_ref()).await? {
                    return Ok(if *continues { Flow::Continue(*depth) } else { Flow::Exit(*depth) });
                }
            }
            S::Return(None) => return Ok(Flow::Return(None)),
            S::Return(Some(value)) => return Ok(Flow::Return(Some(self.call.evaluate(value).await?))),
            S::ReturnNext(value) => self.return_next(value.as_ref()).await?,
            S::ReturnQuery(query) => boxed(|| self.return_query(query)).await?,
            S::Assign(target, value) if self.is_array(target) => {
                boxed(|| self.assign_array(target.slot, value)).await?
            }
            S::Assign(target, value) => {
                let value = self.call.evaluate(value).await?;
                self.assign(target, value)?;
            }
            S::AssignPart { slot, accessors, part, value } => {
                boxed(|| self.assign_part(*slot, accessors, part, value)).await?
            }
            S::Raise(raise) => boxed(|| self.raise(raise)).await?,
            S::Reraise => return Err(self.reraise()),
            S::Assert { condition, message } => boxed(|| self.assert(condition, message.as_ref())).await?,
            S::Diagnostics { is_stacked, items } => self.diagnostics(*is_stacked, items)?,
            S::Run(command, into) => boxed(|| self.run_command(command, into.as_ref())).await?,
            S::Perform(query) => {
                let count = self.call.execute(query, Demand::All).await?.count;
                self.set_row_count(count.unwrap_or(0));
            }
            S::Call(sql, call, targets) => boxed(|| self.call_procedure(sql, call, targets)).await?,
            S::EndTransaction { commits, chains } => {
                boxed(|| self.end_transaction(*commits, *chains)).await?
            }
            S::Open(cursor, source) => boxed(|| self.open(*cursor, source)).await?,
            S::Fetch { cursor, direction, targets } => {
                boxed(|| self.fetch(*cursor, direction, targets)).await?
            }
            S::Close(cursor) => self.close(*cursor)?,
            S::Null => {}
        }
        Ok(Flow::Next)
    }

    async fn branch(
        &mut self,
        branches: &'a [(Sql, Vec<Statement>)],
        otherwise: Option<&'a [Statement]>,
    ) -> Result<Flow> {
        let mut chosen = otherwise;
        for (condition, body) in branches {
            if self.holds(Some(condition)).await? {
                chosen = Some(&body[..]);
                break;
            }
        }
        let missing =
            || SqlError::new(CASE_NOT_FOUND, "case not found").hint("CASE statement is missing ELSE part.");
        match self.assign_leading(chosen.ok_or_else(missing)?)? {
            [] => Ok(Flow::Next),
            rest => self.statements(rest).await,
        }
    }

    /// A missing condition holds.
    async fn holds(&mut self, condition: Option<&Sql>) -> Result<bool> {
        let Some(condition) = condition else { return Ok(true) };
        let value = match self.call.evaluate_at_once(condition)? {
            Some(value) => value,
            None => self.call.evaluate(condition).await?,
        };
        Ok(self.convert(value, (Type::Bool, Modifier::NONE))?.is_true())
    }

    fn set_found(&mut self, found: bool) {
        self.call.values[self.found] = Value::Bool(found);
    }

    fn set_row_count(&mut self, count: u64) {
        self.row_count = count;
        self.set_found(count > 0);
    }
}
