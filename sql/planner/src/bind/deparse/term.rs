//! Printed expressions: their constants, casts and parentheses.

use super::Printer;
use super::layout::{Doc, text};
use trandb_sql_expr::functions::CastKind;
use trandb_sql_expr::functions::names::name_of;
use trandb_sql_expr::functions::with_object_names;
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::{Value, to_text};

/// The kinds of expression that differ in their need for parentheses.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Class {
    /// A column or a whole row.
    Column,
    /// A constant, a parameter, or a construct with its own delimiters, such as `CASE`.
    Atom,
    /// A function or an aggregate.
    Call,
    Subscript,
    Field,
    /// A cast that calls a function.
    Cast,
    /// Another cast, and whether it needs no parentheses.
    Conversion(bool),
    /// An operator, with its precedence if it is an arithmetic one.
    Operator(Option<u8>),
    /// A subquery, or an `IS` test.
    Test,
    And,
    Or,
    Not,
    Other,
}

/// A printed expression.
#[derive(Debug, Clone)]
pub(super) struct Term {
    pub(super) doc: Doc,
    pub(super) class: Class,
    pub(super) ty: Type,
    pub(super) modifier: Modifier,
    pub(super) constant: Option<Value>,
    /// The operand, if it is an implicit cast. Most places show these.
    pub(super) uncast: Option<Box<Term>>,
    /// The name of a column. None for a whole row.
    pub(super) column: Option<String>,
    pub(super) has_columns: bool,
}

impl Term {
    pub(super) fn new(doc: impl Into<Doc>, class: Class, ty: Type) -> Self {
        Self {
            doc: doc.into(),
            class,
            ty,
            modifier: Modifier::NONE,
            constant: None,
            uncast: None,
            column: None,
            has_columns: false,
        }
    }

    pub(super) fn with_modifier(self, modifier: Modifier) -> Self {
        Self { modifier, ..self }
    }

    /// An expression of the same type, with which the binder can resolve an operator or a call.
    pub(super) fn stand_in(&self) -> Expr {
        match &self.constant {
            Some(value) => Expr { modifier: self.modifier, ..Expr::value(value.clone(), self.ty) },
            None => Expr::column(0, self.ty, self.modifier),
        }
    }

    /// Whether it needs no parentheses as an operand. `is_first` is for the left side of an operator.
    fn is_simple(&self, parent: Class, is_first: bool) -> bool {
        use Class::*;
        match (self.class, parent) {
            (Column | Atom | Call | Cast | Subscript, _) => true,
            (Field, _) => parent != Field,
            (Conversion(is_simple), _) => is_simple,
            (Operator(Some(own)), Operator(Some(outer))) => own > outer || own == outer && is_first,
            (Operator(_) | Test, And | Or | Not) | (And | Not, And | Or) | (Or, Or) => true,
            _ => false,
        }
    }
}

/// Whether PostgreSQL casts without calling a function.
fn is_conversion(from: Type, to: Type, modifier: Modifier) -> bool {
    let has_function =
        matches!((from, to), (Type::Bool | Type::Char | Type::Name | Type::Inet, _) | (_, Type::Name));
    let is_textual =
        |ty: Type| ty.is_text() || ty.element().is_some() || matches!(ty, Type::Citext | Type::Json);
    modifier.domain().is_some()
        || modifier == Modifier::NONE && !has_function && (from == to || is_textual(from) || is_textual(to))
}

impl Printer<'_> {
    /// Adds the parentheses that only the plain form has.
    pub(super) fn grouped(&self, doc: Doc) -> Doc {
        if self.is_pretty { doc } else { text!["(", doc, ")"] }
    }

    /// Adds the parentheses that the pretty form needs.
    pub(super) fn operand(&self, term: Term, parent: Class, is_first: bool) -> Doc {
        if self.is_pretty && !term.is_simple(parent, is_first) { text!["(", term.doc, ")"] } else { term.doc }
    }

    /// Leaves out an implicit cast.
    pub(super) fn without_cast(&self, mut term: Term) -> Term {
        match term.uncast.take() {
            Some(inner) => Term { doc: self.operand(self.without_cast(*inner), Class::Cast, false), ..term },
            None => term,
        }
    }

    pub(super) fn bare(&self, term: Term) -> Doc {
        self.without_cast(term).doc
    }

    /// In a list, a whole row needs a cast to keep it from being expanded.
    pub(super) fn in_list(&self, term: Term) -> Doc {
        match (term.class, &term.column) {
            (Class::Column, None) => text![term.doc, "::", self.type_name(term.ty, Modifier::NONE)],
            _ => term.doc,
        }
    }

    /// The literal of a value, and whether it has that type without a cast.
    fn literal(&self, value: &Value, ty: Type) -> (String, bool) {
        let text = match value {
            Value::Null => return ("NULL".to_owned(), false),
            Value::Bool(value) => return (value.to_string(), true),
            Value::Int(number) if ty.is_object_number() && ty != Type::Oid => {
                name_of(*number, ty, Some(self.binder.environment))
            }
            _ if ty.contains(&Type::is_catalog_name) => {
                to_text(&with_object_names(value, ty, Some(self.binder.environment)), ty)
            }
            _ => to_text(value, if ty == Type::Unknown { Type::Text } else { ty }),
        };
        let is_unsigned = text.starts_with(|first: char| first.is_ascii_digit());
        match ty {
            Type::Int4 if is_unsigned => (text, true),
            Type::Numeric if is_unsigned && text.contains('.') => (text, true),
            _ => (format!("'{}'", text.replace('\'', "''")), ty == Type::Unknown),
        }
    }

    pub(super) fn constant(&self, value: Value, ty: Type) -> Term {
        let (literal, has_type) = self.literal(&value, ty);
        let doc =
            if has_type { literal } else { format!("{literal}::{}", self.type_name(ty, Modifier::NONE)) };
        Term { constant: Some(value), ..Term::new(doc, Class::Atom, ty) }
    }

    /// A constant with its type, where a bare number would be the position of an output column.
    pub(super) fn typed_constant(&self, value: &Value, ty: Type, modifier: Modifier) -> Doc {
        format!("{}::{}", self.literal(value, ty).0, self.type_name(ty, modifier)).into()
    }

    /// Casts a term. A literal without a type becomes a constant of the new one.
    pub(super) fn cast(
        &self,
        term: Term,
        (ty, modifier): (Type, Modifier),
        is_explicit: bool,
    ) -> Result<Term> {
        let term = match term.constant.as_ref().filter(|_| term.ty == Type::Unknown) {
            Some(_) => {
                let base = self.binder.environment.catalog.base_modifier(modifier);
                let fields = if ty == Type::Interval { base } else { Modifier::NONE };
                let bound = self.binder.coerce(term.stand_in(), ty, fields, CastKind::Explicit)?;
                self.constant(bound.as_const().cloned().map_or_else(super::unsupported, Ok)?, ty)
            }
            None => term,
        };
        let keeps_length = !is_explicit && modifier == Modifier::NONE && term.modifier.domain().is_none();
        if term.ty == ty && (term.modifier == modifier || keeps_length) {
            return Ok(term);
        }

        let uncast = (!is_explicit).then(|| Box::new(term.clone()));
        let class = if is_conversion(term.ty, ty, modifier) {
            Class::Conversion(term.is_simple(Class::Cast, false))
        } else {
            Class::Cast
        };
        let doc = match &term.constant {
            Some(value) if term.ty == ty && modifier.domain().is_none() => {
                self.typed_constant(value, ty, modifier)
            }
            _ => text![
                self.grouped(self.operand(self.without_cast(term), class, false)),
                "::",
                self.type_name(ty, modifier)
            ],
        };
        Ok(Term { uncast, modifier, ..Term::new(doc, class, ty) })
    }

    /// Casts an operand implicitly. It stays as it is for a pseudo-type.
    pub(super) fn implicit(&self, term: Term, ty: Type) -> Result<Term> {
        let takes_any = ty == Type::Unknown || ty.is_pseudo() || ty.is_record() && term.ty.is_record();
        if takes_any { Ok(term) } else { self.cast(term, (ty, Modifier::NONE), false) }
    }

    /// Gives only a literal the type of the column that it is assigned to.
    pub(super) fn assigned(&self, term: Term, ty: Type) -> Result<Term> {
        if term.ty == Type::Unknown { self.implicit(term, ty) } else { Ok(term) }
    }

    pub(super) fn settled(&self, term: Term) -> Result<Term> {
        self.assigned(term, Type::Text)
    }

    /// Gives terms their common type. That is a domain only if all have it.
    pub(super) fn unified(&self, terms: Vec<Term>) -> Result<(Vec<Term>, (Type, Modifier))> {
        let ty = self.binder.common_type(&terms.iter().map(Term::stand_in).collect::<Vec<_>>(), "")?;
        match terms.first().map(|first| first.modifier) {
            Some(modifier) if terms.iter().all(|term| (term.ty, term.modifier) == (ty, modifier)) => {
                Ok((terms, (ty, modifier)))
            }
            _ => Ok((
                terms.into_iter().map(|term| self.implicit(term, ty)).collect::<Result<_>>()?,
                (ty, Modifier::NONE),
            )),
        }
    }
}

/// Terms with commas between them.
pub(super) fn list(terms: impl IntoIterator<Item = Term>) -> Doc {
    Doc::join(terms.into_iter().map(|term| term.doc), ", ")
}
