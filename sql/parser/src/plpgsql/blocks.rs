//! Blocks, with their declarations and exception handlers.

use super::conditions::{is_sqlstate, sqlstates};
use super::parser::Parser;
use super::tree::{
    Block, Conflict, Handler, Program, Slot, Statement, StatementKind, Variable, VariableType,
};
use crate::ast::{Ident, QualifiedName};
use crate::error::Result;

const UNDEFINED_OBJECT: &str = "42704";
const NULL_VALUE_NOT_ALLOWED: &str = "22004";

impl Parser<'_> {
    pub(super) fn program(mut self) -> Result<Program> {
        let (mut variable_conflict, mut prints_strict_params) = (None, None);
        while self.take("#") {
            if self.take("print_strict_params") {
                prints_strict_params = Some(self.expect_any(&["on", "off"])? == "on");
                continue;
            }
            self.expect("variable_conflict")?;
            variable_conflict = Some(match self.expect_any(&["error", "use_variable", "use_column"])? {
                "use_variable" => Conflict::UseVariable,
                "use_column" => Conflict::UseColumn,
                _ => Conflict::Error,
            });
        }

        let (line, label) = (self.line(), self.label()?);
        let body = Statement { line, kind: StatementKind::Block(self.block(label)?) };
        self.take(";");
        self.expect("")?;
        Ok(Program {
            body,
            dialect: self.header.dialect,
            variables: self.variables,
            variable_conflict,
            prints_strict_params,
            texts: self.texts,
        })
    }

    pub(super) fn label(&mut self) -> Result<Option<String>> {
        if !self.take("<<") {
            return Ok(None);
        }
        let label = self.name()?;
        self.expect(">>").map(|()| Some(label))
    }

    /// Ends a scope, and reads the label that may follow its `END`.
    pub(super) fn end_label(&mut self) -> Result<()> {
        let label = self.leave();
        if self.is(&[";", ""]) {
            return Ok(());
        }
        match (self.name()?, label) {
            (end, Some(label)) if end == label => Ok(()),
            (end, Some(label)) => {
                Err(self.invalid(format!("end label \"{end}\" differs from block's label \"{label}\"")))
            }
            (end, None) => Err(self.invalid(format!("end label \"{end}\" specified for unlabeled block"))),
        }
    }

    pub(super) fn block(&mut self, label: Option<String>) -> Result<Block> {
        let (depth, mut variables) = (self.enter(label, false), Vec::new());
        while self.take("declare") {
            while !self.is(&["begin", "declare"]) {
                variables.extend(self.declaration()?);
                self.expect(";")?;
            }
        }
        self.expect("begin")?;
        let body = self.statements()?;

        let (sqlstate, mut handlers) = (self.variables.len(), Vec::new());
        if self.take("exception") {
            for name in ["sqlstate", "sqlerrm"] {
                self.declare(Variable { name: name.to_owned(), is_constant: true, ..Variable::default() })?;
            }
            self.expect("when")?;
            handlers = self.list("when", Self::handler)?;
        }
        self.expect("end")?;
        self.end_label()?;
        Ok(Block { depth, variables, body, handlers, sqlstate })
    }

    fn handler(&mut self) -> Result<Handler> {
        let conditions = self.list("or", |parser| {
            if parser.take("others") {
                return Ok(vec![None]);
            }
            Ok(match parser.condition()? {
                code if is_sqlstate(&code) => vec![Some(code)],
                name => sqlstates(&name).map(|code| Some(code.to_owned())).collect(),
            })
        })?;
        self.expect("then")?;
        Ok(Handler { conditions: conditions.concat(), body: self.statements()? })
    }

    /// A condition's name or a SQLSTATE.
    pub(super) fn condition(&mut self) -> Result<String> {
        if self.take("sqlstate") {
            let code = self.string()?;
            return if is_sqlstate(&code) { Ok(code) } else { Err(self.invalid("invalid SQLSTATE code")) };
        }
        let name = self.name()?;
        if sqlstates(&name).next().is_none() {
            return Err(self.error(UNDEFINED_OBJECT, format!("unrecognized exception condition \"{name}\"")));
        }
        Ok(name)
    }

    /// A name that the innermost scope does not have yet.
    pub(super) fn new_name(&mut self) -> Result<String> {
        let (name, first) = (self.name()?, self.scopes.last().map_or(0, |scope| scope.names));
        if self.names[first..].iter().any(|known| known.name == name) {
            return Err(self.invalid(format!("duplicate declaration at or near \"{name}\"")));
        }
        Ok(name)
    }

    /// Returns the new variable, unless it is an alias.
    fn declaration(&mut self) -> Result<Option<Slot>> {
        let name = self.new_name()?;
        if self.take("alias") {
            self.expect("for")?;
            let parts = self.list(".", Self::name)?;
            let Some((slot, [])) = self.resolve(&parts) else {
                return Err(
                    self.error(UNDEFINED_OBJECT, format!("variable \"{}\" does not exist", parts.join(".")))
                );
            };
            return self.add_name(name, slot).map(|_| None);
        }
        if self.is(&["no", "scroll", "cursor"]) {
            let cursor = Some(self.bound_cursor(&name)?);
            return self
                .declare(Variable { name, ty: VariableType::Cursor, cursor, ..Variable::default() })
                .map(Some);
        }

        let (is_constant, ty) = (self.take("constant"), self.variable_type()?);
        let collation = self.take("collate").then(|| self.collation()).transpose()?;
        let is_not_null = self.take("not") && self.expect("null").map(|()| true)?;
        let default = self.take_any(&[":=", "=", "default"]).map(|_| self.expression(&[])).transpose()?;
        if is_not_null && default.is_none() {
            let message =
                format!("variable \"{name}\" must have a default value, since it's declared NOT NULL");
            return Err(self.error(NULL_VALUE_NOT_ALLOWED, message));
        }
        self.declare(Variable {
            name,
            ty,
            collation,
            is_constant,
            is_not_null,
            default,
            ..Variable::default()
        })
        .map(Some)
    }

    fn collation(&mut self) -> Result<QualifiedName> {
        let mut qualifiers: Vec<Ident> = self.list(".", Self::name)?.into_iter().map(Ident::quoted).collect();
        let last = qualifiers.pop().expect("a list is not empty");
        Ok(QualifiedName { qualifiers, last })
    }

    pub(super) fn variable_type(&mut self) -> Result<VariableType> {
        let (start, parts) = (self.at, self.list(".", Self::name)?);
        if !self.take("%") {
            self.at = start;
            let text = self.until(&["collate", "not", ":=", "=", "default", ",", ")"])?;
            return crate::type_name_in(self.header.dialect, text).map(VariableType::Named);
        }

        let mut name = QualifiedName::from(Ident::quoted(&parts[0]));
        parts[1..].iter().for_each(|part| name.push(Ident::quoted(part)));
        Ok(match (self.expect_any(&["type", "rowtype"])?, self.resolve(&parts)) {
            ("rowtype", _) => VariableType::RowOf(name),
            (_, Some((slot, []))) => VariableType::OfVariable(slot),
            _ => VariableType::OfColumn(name),
        })
    }
}
