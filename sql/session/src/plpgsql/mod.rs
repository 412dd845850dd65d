//! The interpreter of PL/pgSQL. It walks the syntax tree; expressions and SQL go through the call's [`Activation`].

mod commands;
mod cursors;
mod exceptions;
mod loops;
mod results;
mod variables;

pub(super) use variables::{check_declarations, pass_trigger};

use super::routines::{Activation, Demand, Typed};
use futures_util::future::BoxFuture;
use trandb_sql_expr::functions::variables::Declared;
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::parse::plpgsql::{Program, Slot, Sql, Statement, StatementKind};
use trandb_sql_types::types::{Modifier, Type};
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
    row_count: u64,
    /// The rows that a set-returning function has produced.
    set: Vec<Value>,
    /// The error that the innermost running handler has caught.
    caught: Option<SqlError>,
    /// The error in flight already names this function in its context.
    is_located: bool,
}

/// Runs a function whose parameters are set.
pub(super) async fn run<'a>(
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
    fn statements(&mut self, statements: &'a [Statement]) -> BoxFuture<'_, Result<Flow>> {
        Box::pin(async move {
            self.call.step().await?;
            for statement in statements {
                if let Some((_, line, name)) = self.call.session.routines.stack.last_mut() {
                    (*line, *name) = (statement.line, statement.kind.name());
                }
                match self.statement(&statement.kind).await? {
                    Flow::Next => self.call.step().await?,
                    flow => return Ok(flow),
                }
            }
            Ok(Flow::Next)
        })
    }

    async fn statement(&mut self, statement: &'a StatementKind) -> Result<Flow> {
        use StatementKind as S;
        match statement {
            S::Block(block) => return Box::pin(self.block(block)).await,
            S::Loop(repeated) => return Box::pin(self.repeat(repeated)).await,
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
            S::ReturnQuery(query) => Box::pin(self.return_query(query)).await?,
            S::Assign(target, value) => {
                let value = self.call.evaluate(value).await?;
                self.assign(target, value)?;
            }
            S::AssignPart { slot, accessors, part, value } => {
                Box::pin(self.assign_part(*slot, accessors, part, value)).await?
            }
            S::Raise(raise) => Box::pin(self.raise(raise)).await?,
            S::Reraise => return Err(self.reraise()),
            S::Assert { condition, message } => Box::pin(self.assert(condition, message.as_ref())).await?,
            S::Diagnostics { is_stacked, items } => self.diagnostics(*is_stacked, items)?,
            S::Run(command, into) => Box::pin(self.run_command(command, into.as_ref())).await?,
            S::Perform(query) => {
                let count = self.call.execute(query, Demand::All).await?.count;
                self.set_row_count(count.unwrap_or(0));
            }
            S::Call(sql, call, targets) => Box::pin(self.call_procedure(sql, call, targets)).await?,
            S::EndTransaction { commits, chains } => {
                Box::pin(self.end_transaction(*commits, *chains)).await?
            }
            S::Open(cursor, source) => Box::pin(self.open(*cursor, source)).await?,
            S::Fetch { cursor, direction, targets } => {
                Box::pin(self.fetch(*cursor, direction, targets)).await?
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
        for (condition, body) in branches {
            if self.holds(Some(condition)).await? {
                return self.statements(body).await;
            }
        }
        let missing =
            || SqlError::new(CASE_NOT_FOUND, "case not found").hint("CASE statement is missing ELSE part.");
        self.statements(otherwise.ok_or_else(missing)?).await
    }

    /// A missing condition holds.
    async fn holds(&mut self, condition: Option<&Sql>) -> Result<bool> {
        let Some(condition) = condition else { return Ok(true) };
        Ok(self.evaluate_as(condition, Type::Bool).await?.is_true())
    }

    fn set_found(&mut self, found: bool) {
        self.call.values[self.found] = Value::Bool(found);
    }

    fn set_row_count(&mut self, count: u64) {
        self.row_count = count;
        self.set_found(count > 0);
    }
}
