//! Conditionals, loops and `RETURN`.

use super::parser::{Parser, Returns};
use super::tree::{Loop, LoopKind, Sql, Statement, StatementKind, Target, Variable, VariableType};
use crate::error::Result;

pub(super) const DATATYPE_MISMATCH: &str = "42804";

/// The hidden variable that holds the operand of a simple `CASE`.
const OPERAND: &str = "CASE operand";

impl Parser<'_> {
    fn branch(&mut self, has_operand: bool) -> Result<(Sql, Vec<Statement>)> {
        let text = self.until(&["then"])?;
        let condition = match has_operand {
            true => self.expression_of(&format!("\"{OPERAND}\" IN ({text})"))?,
            false => self.expression_of(text)?,
        };
        self.expect("then")?;
        Ok((condition, self.statements()?))
    }

    fn otherwise(&mut self, keyword: &'static str) -> Result<Option<Vec<Statement>>> {
        let body = self.take("else").then(|| self.statements()).transpose()?;
        self.expect("end")?;
        self.expect(keyword).map(|()| body)
    }

    pub(super) fn if_statement(&mut self) -> Result<StatementKind> {
        let mut branches = vec![self.branch(false)?];
        while self.take_any(&["elsif", "elseif"]).is_some() {
            branches.push(self.branch(false)?);
        }
        Ok(StatementKind::If { branches, otherwise: self.otherwise("if")?.unwrap_or_default() })
    }

    pub(super) fn case_statement(&mut self) -> Result<StatementKind> {
        self.enter(None, false);
        let mut operand = None;
        if !self.is(&["when"]) {
            let value = self.expression(&["when"])?;
            operand =
                Some((self.declare(Variable { name: OPERAND.to_owned(), ..Variable::default() })?, value));
        }
        self.expect("when")?;
        let branches = self.list("when", |parser| parser.branch(operand.is_some()))?;
        self.leave();
        Ok(StatementKind::Case { operand, branches, otherwise: self.otherwise("case")? })
    }

    pub(super) fn loop_statement(&mut self, label: Option<String>) -> Result<StatementKind> {
        let depth = self.enter(label, true);
        let kind = match self.take_any(&["for", "foreach"]) {
            Some("for") => self.for_head()?,
            Some(_) => self.foreach_head()?,
            None => LoopKind::While(self.clause("while", &["loop"])?),
        };
        self.expect("loop")?;
        let body = self.statements()?;
        self.expect("end")?;
        self.expect("loop")?;
        self.end_label()?;
        Ok(StatementKind::Loop(Box::new(Loop { depth, kind, body })))
    }

    /// Only the text after `IN` tells whether the loop declares its variable.
    fn for_head(&mut self) -> Result<LoopKind> {
        let start = self.at;
        self.until(&["in"])?;
        self.expect("in")?;
        let source = self.at;
        let is_cursor = self.variable().is_ok_and(|(slot, _)| self.variables[slot].cursor.is_some());
        self.at = source;
        self.until(&["..", "loop"])?;
        let is_range = self.is(&[".."]);
        self.at = start;

        if !is_cursor && !is_range {
            let targets = self.list(",", Self::target)?;
            self.expect("in")?;
            return Ok(LoopKind::Rows(targets, self.query(&["loop"])?));
        }
        let variable = Variable { name: self.name()?, ..Variable::default() };
        self.expect("in")?;
        if is_cursor {
            let (cursor, source) = self.cursor_with_source()?;
            let slot = self.declare(Variable { ty: VariableType::Record, ..variable })?;
            return Ok(LoopKind::Cursor { target: Target { slot, field: None }, cursor, source });
        }
        let (is_reverse, from) = (self.take("reverse"), self.expression(&[".."])?);
        self.expect("..")?;
        let (to, step) = (self.expression(&["by", "loop"])?, self.clause("by", &["loop"])?);
        Ok(LoopKind::Integers { slot: self.declare(variable)?, is_reverse, from, to, step })
    }

    fn foreach_head(&mut self) -> Result<LoopKind> {
        let (targets, mut slice) = (self.list(",", Self::target)?, 0);
        if self.take("slice") {
            slice = self.until(&["in"])?.parse().map_err(|_| self.unexpected())?;
        }
        self.expect("in")?;
        self.expect("array")?;
        Ok(LoopKind::Elements { targets, slice, array: self.expression(&["loop"])? })
    }

    pub(super) fn exit(&mut self, continues: bool) -> Result<StatementKind> {
        let label = (!self.is(&["when", ";"])).then(|| self.name()).transpose()?;
        let depth = self
            .scopes
            .iter()
            .rposition(|scope| if label.is_some() { scope.label == label } else { scope.is_loop });
        let message = match (depth, label) {
            (Some(depth), Some(label)) if continues && !self.scopes[depth].is_loop => {
                format!("block label \"{label}\" cannot be used in CONTINUE")
            }
            (Some(depth), _) => {
                return Ok(StatementKind::Exit { depth, continues, condition: self.clause("when", &[])? });
            }
            (None, Some(label)) => format!(
                "there is no label \"{label}\" attached to any block or loop enclosing this statement"
            ),
            (None, None) if continues => "CONTINUE cannot be used outside a loop".to_owned(),
            (None, None) => "EXIT cannot be used outside a loop, unless it has a label".to_owned(),
        };
        Err(self.invalid(message))
    }

    pub(super) fn return_statement(&mut self) -> Result<StatementKind> {
        let (returns, returns_set) = (self.header.returns, self.header.returns_set);
        let is_variable =
            !returns_set && self.peek(0).name().is_some_and(|name| self.resolve(&[name]).is_some());
        let form = if is_variable { None } else { self.take_any(&["NEXT", "QUERY"]) };
        if let Some(form) = form.filter(|_| !returns_set) {
            return Err(
                self.error(DATATYPE_MISMATCH, format!("cannot use RETURN {form} in a non-SETOF function"))
            );
        }
        if form == Some("QUERY") {
            return self.query(&[]).map(StatementKind::ReturnQuery);
        }

        let statement = if form.is_some() { StatementKind::ReturnNext } else { StatementKind::Return };
        let place = match returns {
            _ if returns_set && form.is_none() => "function returning set",
            Returns::Value => return Ok(statement(Some(self.expression(&[])?))),
            Returns::Outputs => "function with OUT parameters",
            Returns::Void => "function returning void",
            Returns::Procedure => "a procedure",
        };
        let message = format!("RETURN cannot have a parameter in {place}");
        match returns {
            _ if self.is(&[";"]) => Ok(statement(None)),
            Returns::Procedure => Err(self.invalid(message)),
            _ => Err(self.error(DATATYPE_MISMATCH, message)),
        }
    }
}
