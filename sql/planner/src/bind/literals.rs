//! Typed literals, and the output style of casts to text.

use super::{Binder, unknown};
use std::sync::Arc;
use trandb_sql_expr::functions::names::stored_number_of;
use trandb_sql_expr::functions::{CastKind, cast};
use trandb_sql_expr::plan::Expr;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{TypeName, TypedLiteral};
use trandb_sql_types::value::{OutputStyle, Value, from_text};

/// Whether the meaning of a literal of this type can depend on settings or on the current time.
pub(super) fn depends_on_session(ty: Type) -> bool {
    match ty {
        Type::Date | Type::Time | Type::Timetz | Type::Timestamp | Type::Timestamptz | Type::Interval => true,
        Type::Array(element) => depends_on_session(*element),
        Type::Range(range) | Type::Multirange(range) => depends_on_session(range.subtype),
        _ => ty.attributes().is_some_and(|all| all.iter().any(|attribute| depends_on_session(attribute.ty))),
    }
}

/// Whether a literal may mean another value of this type at another time.
pub(super) fn reads_clock(literal: &Value, ty: Type) -> bool {
    let Some(text) = literal.as_text().filter(|_| depends_on_session(ty)) else { return false };
    // The offset of a time without a date is that of the current day.
    if ty.contains(&|ty| ty == Type::Timetz) {
        return true;
    }
    // Arrays, ranges and records may have quotes and backslashes within a word.
    text.contains(['w', 'W', 'y', 'Y']) && {
        let word = text.replace(['"', '\\'], "").to_ascii_lowercase();
        ["now", "today", "tomorrow", "yesterday"].iter().any(|keyword| word.contains(keyword))
    }
}

impl Binder<'_> {
    pub(super) fn typed_literal(&self, written: &TypedLiteral) -> Result<Expr> {
        let interval_fields = written.unit.clone();
        let (ty, modifier) = match self.cast_type(&TypeName { interval_fields, ..written.ty.clone() })? {
            // Only columns and casts have a length of one by default.
            (ty @ (Type::Char | Type::Bit), modifier)
                if written.ty.modifiers.is_empty() && modifier.domain().is_none() =>
            {
                (ty, Modifier::NONE)
            }
            other => other,
        };
        self.mention_type(&written.ty);
        let literal = unknown(&written.text);
        self.mention_literal(written.span, &literal);
        self.coerce(literal, ty, modifier, CastKind::Explicit)
    }

    /// Converts a literal. In a stored definition it means the same in all sessions, except while it is being normalized, and a name in it
    /// needs no privilege.
    pub(super) fn literal_value(
        &self,
        literal: &Value,
        ty: Type,
        modifier: Modifier,
        is_explicit: bool,
    ) -> Result<Value> {
        let convert = |value, from| cast(value, from, ty, modifier, is_explicit, Some(self.environment));
        let named = ty.element().unwrap_or(ty);
        if named.is_catalog_name() && self.has_resolved_calls() {
            return self.stored_numbers(literal, ty);
        }
        let read = || {
            convert(literal.clone(), Type::Text)
                .or_else(|error| convert(self.legacy_constant(literal, ty).ok_or(error)?, ty))
        };
        if self.is_stored.get() && self.record.borrow().is_none() {
            OutputStyle::with_defaults(read)
        } else {
            read()
        }
    }

    /// Resolves the name of an object, or an array of them.
    fn stored_numbers(&self, literal: &Value, ty: Type) -> Result<Value> {
        let Some(text) = literal.as_text() else { return Ok(Value::Null) };
        let Some(element) = ty.element() else {
            return stored_number_of(text, ty, self.environment).map(Value::Int);
        };
        let mut names = from_text(text, Type::Array(&Type::Text))?;
        if let Value::Array(array) = &mut names {
            for name in &mut Arc::make_mut(array).elements {
                *name = self.stored_numbers(name, element)?;
            }
        }
        Ok(names)
    }

    /// Formats the operand of a written cast to text in the session's style, where cluster version 11 does so too.
    pub(super) fn cast_in_output_style(&self, value: Expr, to: Type) -> Result<Expr> {
        if to.is_text() && !self.is_stored.get() && value.ty.is_plain() && self.has_output_style(value.ty) {
            return self.call_bound("::text", vec![value]);
        }
        Ok(value)
    }

    /// Formats a value that is about to become a text, or an array of texts, in the session's style.
    pub(super) fn in_output_style(&self, value: Expr, to: Type) -> Result<Expr> {
        let function = match (value.ty, to) {
            (_, to) if to.is_text() || to == Type::Citext => "::text",
            (Type::Array(_), Type::Array(element)) if element.is_text() => "::texts",
            _ => return Ok(value),
        };
        if self.has_output_style(value.ty) && self.environment.semantics().has_corrected_casts {
            return self.call_bound(function, vec![value]);
        }
        Ok(value)
    }

    /// The same for the arguments of a function that formats values of any type.
    pub(super) fn arguments_in_output_style(&self, function: &str, args: Vec<Expr>) -> Result<Vec<Expr>> {
        let to = match function {
            "concat" | "concat_ws" | "format" => Type::Text,
            "array_to_string" => Type::Array(&Type::Text),
            _ => return Ok(args),
        };
        args.into_iter().map(|arg| self.in_output_style(arg, to)).collect()
    }

    fn has_output_style(&self, ty: Type) -> bool {
        !self.ignores_output_style
            && !ty.is_text()
            && ty != Type::Unknown
            && OutputStyle::of_settings(&self.environment.settings).affects(ty)
    }
}
