//! Binds the stored definitions that releases up to 0.1.4 accepted and PostgreSQL rejects. The parser's `legacy/` handles the syntax.
//!
//! A definition is bound by PostgreSQL's rules first, without the checks that [`Binder::is_strict`] guards. If that fails, and it has a form
//! that release 7e9e899 read differently, it is bound again with all such forms in their old meaning. If that fails too, the first error is
//! reported. A client's statement is bound once, and so is a new definition.

use super::{Binder, Scope};
use std::borrow::Cow;
use std::collections::BTreeMap;
use trandb_sql_expr::eval::{Context, eval};
use trandb_sql_expr::functions::{CastKind, is_legacy_name};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::Dialect;
use trandb_sql_types::parse::ast::{self, Call, Ident, SelectItem, TableRef, TypeName};
use trandb_sql_types::value::{Interval, Value, from_text};

/// The rules by which the current text is being bound.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum BindingRules {
    /// Binding has not begun.
    #[default]
    None,
    /// By PostgreSQL's rules alone.
    Strict,
    /// By PostgreSQL's rules, and the text may be from an earlier release.
    Postgres,
    /// By PostgreSQL's rules, and the text has a form that the release read differently.
    PostgresFirst,
    Release,
}

/// Functions that took more kinds of arguments.
const LENIENT_FUNCTIONS: &[&str] = &[
    "array_append",
    "array_position",
    "array_prepend",
    "array_remove",
    "jsonb_extract_path_text",
    "row",
    "substr",
    "substring",
];

/// Whether an operator had the precedence of comparisons: pattern operators did, and so did `OPERATOR(pg_catalog.=)`.
fn is_test(operator: &str) -> bool {
    let matches_pattern = matches!(operator, "~" | "~*" | "!~" | "!~*" | "~~" | "~~*" | "!~~" | "!~~*");
    matches_pattern || matches!(operator, "=" | "<>" | "<" | "<=" | ">" | ">=")
}

/// Whether an operator computes a value, and has the same precedence as these tests in PostgreSQL.
fn is_computation(operator: &str) -> bool {
    matches!(operator, "||" | "->" | "->>" | "#>" | "#>>" | "|" | "&" | "#" | "<<" | ">>")
}

fn is_gcd_or_lcm(expr: &ast::Expr) -> bool {
    match expr {
        ast::Expr::Paren(inner) => is_gcd_or_lcm(inner),
        _ => matches!(expr, ast::Expr::Call(call) if matches!(call.name.name(), "gcd" | "lcm")),
    }
}

/// Returns the last operand of a chain of operators.
fn last_operand(expr: &ast::Expr) -> &ast::Expr {
    match expr {
        ast::Expr::Binary { right: last, .. } | ast::Expr::Prefix { operand: last, .. } => last_operand(last),
        _ => expr,
    }
}

fn replace_last_operand(expr: &mut ast::Expr, new: ast::Expr) {
    match expr {
        ast::Expr::Binary { right: last, .. } | ast::Expr::Prefix { operand: last, .. } => {
            replace_last_operand(last, new)
        }
        _ => *expr = new,
    }
}

impl Binder<'_> {
    /// Whether all of PostgreSQL's checks apply. They do unless an earlier release may have stored the text.
    pub(super) fn is_strict(&self) -> bool {
        match self.reading.get() {
            BindingRules::None => !self.has_resolved_calls() && !self.is_in_old_body(),
            rules => rules == BindingRules::Strict,
        }
    }

    pub(super) fn is_in_old_body(&self) -> bool {
        self.variables().is_some_and(|variables| variables.dialect == Dialect::OldBody)
    }

    /// Fails with an error of PostgreSQL that earlier releases lacked, unless they may have stored the text.
    pub(super) fn refuse_if_strict(&self, state: &'static str, message: impl Into<String>) -> Result<()> {
        if self.is_strict() { Err(SqlError::new(state, message.into())) } else { Ok(()) }
    }

    /// Binds a whole text, or a part of the one that is being bound.
    pub(super) fn or_as_release<T>(&self, bind: impl Fn() -> Result<T>) -> Result<T> {
        if self.reading.get() != BindingRules::None {
            return bind();
        }
        if !self.is_strict() {
            return self.as_stored(bind);
        }
        self.reading.set(BindingRules::Strict);
        let result = bind();
        self.reading.set(BindingRules::None);
        result
    }

    /// Binds a whole text that an earlier release may have stored.
    pub(super) fn as_stored<T>(&self, bind: impl Fn() -> Result<T>) -> Result<T> {
        let (params, named) = (self.params.borrow().clone(), self.named.borrow().clone());
        let outer = self.reading.replace(BindingRules::Postgres);
        let mut result = bind();

        let is_misfit = result.as_ref().is_err_and(|error| {
            error.state() != state::INSUFFICIENT_PRIVILEGE
                && matches!(error.state().get(..2), Some("0A" | "22" | "42"))
        });
        if is_misfit && self.reading.get() == BindingRules::PostgresFirst {
            self.params.replace(params);
            self.named.replace(named);
            self.reading.set(BindingRules::Release);
            let second = bind();
            // A missing privilege is a matter of the user, and not of the reading.
            if !second.as_ref().is_err_and(|error| error.state() != state::INSUFFICIENT_PRIVILEGE) {
                result = second;
            }
        }
        self.reading.set(outer);
        result
    }

    /// Resolves the type of a variable in a function of this dialect.
    ///
    /// # Errors
    /// Those of [`Self::data_type`].
    pub fn variable_type(&self, written: &TypeName, dialect: Dialect) -> Result<(Type, Modifier)> {
        match dialect {
            Dialect::Postgres => self.data_type(written),
            _ => self.as_stored(|| self.data_type(written)),
        }
    }

    /// Notes a form that the release read differently. Returns whether it has its old meaning now.
    pub(super) fn reads_as_release(&self) -> bool {
        if self.reading.get() == BindingRules::Postgres {
            self.reading.set(BindingRules::PostgresFirst);
        }
        self.reading.get() == BindingRules::Release
    }

    /// Binds an expression in its old meaning. Returns None where PostgreSQL's rules apply.
    pub(super) fn legacy_expr(&self, expr: &ast::Expr, scope: &Scope<'_>) -> Option<Result<Expr>> {
        Some(match expr {
            _ if self.is_strict() => return None,
            ast::Expr::Call(call) => return self.legacy_call(call, scope),
            ast::Expr::Binary { operator, left, right, schema: None, .. }
                if is_computation(operator) && self.reads_as_release() =>
            {
                self.legacy_operators(left, (operator.as_str(), &**right), scope)
            }
            ast::Expr::Binary { operator, left, right, .. }
                if matches!(operator.as_str(), "+" | "-" | "*")
                    && (is_gcd_or_lcm(left) || is_gcd_or_lcm(right)) =>
            {
                self.any_expr(expr, scope).and_then(|bound| self.widened(bound))
            }
            // The schema of a built-in type had no effect.
            ast::Expr::Cast { operand, ty, is_postfix }
                if ty.name.qualifier().is_some()
                    && self.check_database(&ty.name).is_ok()
                    && self.reads_as_release()
                    && self.data_type(ty).is_err() =>
            {
                let ty = Box::new(TypeName { name: ty.name.last.clone().into(), ..(**ty).clone() });
                self.expr(&ast::Expr::Cast { operand: operand.clone(), ty, is_postfix: *is_postfix }, scope)
            }
            ast::Expr::Default if self.reads_as_release() => {
                self.expr(&ast::Expr::Column(Ident::quoted("default").into()), scope)
            }
            _ => return None,
        })
    }

    /// An interval could repeat a unit, and a UUID could have hyphens anywhere.
    pub(super) fn legacy_constant(&self, literal: &Value, ty: Type) -> Option<Value> {
        let text = literal.as_text().filter(|_| !self.is_strict())?;
        match ty {
            Type::Interval => Interval::parse_with_repeats(text).map(Value::Interval),
            Type::Uuid => from_text(&text.trim().replace('-', ""), ty).ok(),
            _ => None,
        }
    }

    fn legacy_call(&self, call: &Call, scope: &Scope<'_>) -> Option<Result<Expr>> {
        let as_time = |value| self.coerce(value, Type::Time, Modifier::NONE, CastKind::Explicit);
        Some(match call.name.name() {
            "gcd" | "lcm" if call.is_plain() => self
                .call(call, scope)
                .map_err(|error| error.at_offset(super::offset(call.name.span())))
                .and_then(|bound| self.widened(bound)),
            "current_time" if self.reads_as_release() => self.call(call, scope).and_then(as_time),
            name if LENIENT_FUNCTIONS.contains(&name) && call.is_plain() && self.reads_as_release() => {
                self.lenient_call(call, scope)
            }
            _ => return None,
        })
    }

    /// `gcd` and `lcm` of integers returned `bigint`. In a stored text they still do for constants, if the call or an operation on it overflows `integer`.
    fn widened(&self, bound: Expr) -> Result<Expr> {
        let Kind::Call { function, args } = &bound.kind else { return Ok(bound) };
        let is_constant =
            || bound.is_immutable() && !bound.any(&mut |part| matches!(part.kind, Kind::Column { .. }));
        let overflows = || {
            let context =
                Context { params: &[], outer: &[], slots: &BTreeMap::new(), environment: self.environment };
            !bound.needs_database()
                && eval(&bound, &[], context)
                    .is_err_and(|error| error.state() == state::NUMERIC_VALUE_OUT_OF_RANGE)
        };
        if bound.ty != Type::Int4 || !is_constant() || !overflows() {
            return Ok(bound);
        }
        let args = args.iter().map(|arg| self.implicit(arg.clone(), Type::Int8)).collect::<Result<_>>()?;
        self.call_bound(function.name, args)
    }

    fn lenient_call(&self, call: &Call, scope: &Scope<'_>) -> Result<Expr> {
        let mut args = call.args.iter().map(|arg| self.expr(arg, scope)).collect::<Result<Vec<_>>>()?;
        if let Ok(bound) = self.call_with(call, args.clone(), None, scope) {
            return Ok(bound);
        }
        match (call.name.name(), args.len()) {
            ("row", _) => Ok(Expr::new(Kind::Row(args), Type::Record)),
            ("substr" | "substring", count) => {
                args.extend((count == 1).then(|| Expr::value(Value::Int(1), Type::Int4)));
                self.call_bound("substring", args)
            }
            (name, _) => {
                let args = args.into_iter().map(|arg| self.label_as_text(arg)).collect::<Result<_>>()?;
                self.call_bound(name, args)
            }
        }
    }

    /// Enums and `timestamptz` values were accepted beside arrays of text, and in JSON paths.
    fn label_as_text(&self, value: Expr) -> Result<Expr> {
        match value.ty {
            Type::Enum(_) | Type::Timestamptz => {
                self.coerce(value, Type::Text, Modifier::NONE, CastKind::Explicit)
            }
            _ => Ok(value),
        }
    }

    /// Binds a chain of operators. After a test, they are part of its right operand: `a ~ b || c` was `a ~ (b || c)`.
    fn legacy_operators<'e>(
        &self,
        mut first: &'e ast::Expr,
        last: (&'e str, &'e ast::Expr),
        scope: &Scope<'_>,
    ) -> Result<Expr> {
        let (mut steps, mut subject) = (vec![last], None);
        while subject.is_none()
            && let ast::Expr::Binary { operator, left, right, schema: None, .. } = first
        {
            if is_test(operator) {
                (subject, first) = (Some((operator.as_str(), self.expr(left, scope)?)), &**right);
            } else if is_computation(operator) {
                steps.push((operator.as_str(), &**right));
                first = left;
            } else {
                break;
            }
        }

        let mut value = self.expr(first, scope)?;
        for (operator, operand) in steps.into_iter().rev() {
            let operand = self.expr(operand, scope)?;
            let has_array = value.ty.element().or(operand.ty.element()) == Some(Type::Text);
            value = if has_array {
                self.binary(operator, self.label_as_text(value)?, self.label_as_text(operand)?)?
            } else {
                self.binary(operator, value, operand)?
            };
        }
        match subject {
            Some((operator, subject)) => self.binary(operator, subject, value),
            None => Ok(value),
        }
    }

    /// In `SELECT email 'Address'`, the string was an alias. PostgreSQL reads a constant of the type `email`.
    pub(super) fn legacy_outputs<'s>(&self, items: &'s [SelectItem]) -> Cow<'s, [SelectItem]> {
        let mut all = Cow::Borrowed(items);
        for (at, item) in items.iter().enumerate() {
            let SelectItem::Expr { expr, alias: None, span } = item else { continue };
            let (column, alias) = match last_operand(expr) {
                ast::Expr::TypedLiteral(literal)
                    if literal.ty.modifiers.is_empty()
                        && self.reads_as_release()
                        && self.data_type(&literal.ty).is_err() =>
                {
                    (literal.ty.name.clone(), Some(Ident::quoted(&*literal.text)))
                }
                ast::Expr::Default if self.reads_as_release() => (Ident::quoted("default").into(), None),
                _ => continue,
            };
            let mut expr = expr.clone();
            replace_last_operand(&mut expr, ast::Expr::Column(column));
            all.to_mut()[at] = SelectItem::Expr { expr, alias, span: *span };
        }
        all
    }

    /// In `t GLOBAL JOIN u`, the word had no effect. PostgreSQL reads an alias. `joins` are those that follow the table.
    pub(super) fn legacy_table<'t>(&self, table: &'t TableRef, joins: &[ast::Join]) -> Cow<'t, TableRef> {
        match table {
            TableRef::Table { name, alias: Some(alias), only, sample: None }
                if alias.name.name == "global"
                    && !alias.name.is_quoted
                    && alias.columns.is_empty()
                    && !joins.is_empty()
                    && self.reads_as_release() =>
            {
                Cow::Owned(TableRef::Table { name: name.clone(), alias: None, only: *only, sample: None })
            }
            _ => Cow::Borrowed(table),
        }
    }

    /// Whether the types in a function's alias, as in `unnest(a) u (x int)`, have no effect.
    pub(super) fn ignores_alias_types(&self, call: &Call) -> bool {
        is_legacy_name(call.name.name()) && self.reads_as_release()
    }
}
