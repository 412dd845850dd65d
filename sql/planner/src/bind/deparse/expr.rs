//! Names, casts, constructors, `CASE` and subqueries.

use super::layout::{Doc, HALF_STEP, text};
use super::term::{Class, Term, list};
use super::{Printer, unsupported};
use crate::bind::references::Meaning;
use crate::bind::{Scope, Stored, unknown};
use trandb_sql_expr::functions::collation::collation_name;
use trandb_sql_expr::functions::overload::array_type;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{self, Accessor, Literal, QualifiedName, TypeName};
use trandb_sql_types::parse::stored_expression;
use trandb_sql_types::value::Value;

impl Printer<'_> {
    pub(super) fn expr(&self, expr: &ast::Expr) -> Result<Term> {
        let before = self.column_uses.get();
        let term = self.any_expr(expr)?;
        Ok(Term { has_columns: self.column_uses.get() != before, ..term })
    }

    pub(super) fn exprs(&self, exprs: &[ast::Expr]) -> Result<Vec<Term>> {
        exprs.iter().map(|expr| self.expr(expr)).collect()
    }

    pub(super) fn condition(&self, expr: &ast::Expr) -> Result<Term> {
        self.implicit(self.expr(expr)?, Type::Bool)
    }

    fn any_expr(&self, expr: &ast::Expr) -> Result<Term> {
        use ast::Expr as E;
        match expr {
            E::Column(name) => self.name(name),
            E::WholeRow(table) => self.whole_row(table.name()),
            E::Literal(Literal::String(text), _) => self.of_constant(&unknown(text)),
            E::Literal(..) => self.of_constant(&self.binder.expr(expr, &Scope::default())?),
            E::Prefix { operator, operand }
                if operator == "-" && matches!(**operand, E::Literal(Literal::Number(_), _)) =>
            {
                self.of_constant(&self.binder.expr(expr, &Scope::default())?)
            }
            E::TypedLiteral(literal) => {
                let bound = self.binder.typed_literal(literal)?;
                let value = if let Kind::Cast { expr, .. } = &bound.kind { &**expr } else { &bound };
                self.cast(self.of_constant(value)?, (bound.ty, bound.modifier), true)
            }
            E::Param(number) => self.parameter(*number),
            E::Default => Ok(Term::new("DEFAULT", Class::Atom, Type::Any)),
            E::Paren(inner) => self.expr(inner),
            E::Collate { operand, collation } => {
                let operand = self.settled(self.expr(operand)?)?;
                let ty = operand.ty;
                let (id, environment) =
                    (self.binder.collation_for(collation, Type::Text)?, self.binder.environment);
                let name = id.and_then(|id| collation_name(id, &environment.catalog, &environment.path));
                let doc =
                    text![self.operand(operand, Class::Other, false), " COLLATE ", name.unwrap_or_default()];
                Ok(Term::new(self.grouped(doc), Class::Other, ty))
            }
            E::Cast { operand, ty, .. } => self.written_cast(operand, ty),
            E::Call(call) => self.call(call),
            E::Case { operand, branches, otherwise } => {
                self.case(operand.as_deref(), branches, otherwise.as_deref())
            }
            E::Array(elements) => self.array(self.unified(self.exprs(elements)?)?),
            E::Row(fields) => {
                let fields = self.exprs(fields)?;
                let row = self.binder.with_row_type(Expr::new(
                    Kind::Row(fields.iter().map(Term::stand_in).collect()),
                    Type::Record,
                ));
                Ok(Term::new(self.row(fields), Class::Atom, row.ty))
            }
            E::Subquery(query) => {
                let (doc, columns) = self.subquery(query)?;
                let Some(&(ty, modifier)) = columns.first() else { return unsupported() };
                Ok(Term::new(doc, Class::Test, ty).with_modifier(modifier))
            }
            E::ArraySubquery(query) => {
                let (doc, columns) = self.subquery(query)?;
                let Some(&(ty, _)) = columns.first() else { return unsupported() };
                Ok(Term::new(
                    text!["ARRAY", doc],
                    Class::Test,
                    if ty.element().is_some() { ty } else { array_type(ty)? },
                ))
            }
            E::Exists(query) => {
                Ok(Term::new(text!["(EXISTS ", self.subquery(query)?.0, ")"], Class::Test, Type::Bool))
            }
            E::Indirection { base, accessors } => self.indirection(base, accessors),
            _ => self.operation(expr),
        }
    }

    fn of_constant(&self, bound: &Expr) -> Result<Term> {
        bound.as_const().map_or_else(unsupported, |value| Ok(self.constant(value.clone(), bound.ty)))
    }

    fn name(&self, name: &QualifiedName) -> Result<Term> {
        let Some(used) = self.names.get(&name.span().start) else { return unsupported() };
        let (table, column) = match &used.meaning {
            Meaning::WholeRow => return self.whole_row(name.name()),
            Meaning::Parameter(numbered) => return self.expr(&stored_expression(numbered)?),
            Meaning::Column(field) => (field.table.as_deref(), &*field.name),
            Meaning::SystemColumn | Meaning::Target(_) => (name.qualifier(), name.name()),
        };
        let (doc, column) = match self.kind {
            // The value of a domain belongs to a table without a name.
            Stored::OfRow(table) if table.name.is_empty() => ("VALUE".to_owned(), column.to_owned()),
            _ => self.column(table, column, matches!(used.meaning, Meaning::SystemColumn)),
        };
        self.column_uses.set(self.column_uses.get() + 1);
        Ok(Term { column: Some(column), ..Term::new(doc, Class::Column, used.ty.0).with_modifier(used.ty.1) })
    }

    fn whole_row(&self, table: &str) -> Result<Term> {
        let Some((_, ty)) = self.references.row_types.iter().find(|(name, _)| name == table) else {
            return unsupported();
        };
        self.column_uses.set(self.column_uses.get() + 1);
        Ok(Term::new(format!("{}.*", quote_name(&self.shown_table(table))), Class::Column, *ty))
    }

    /// Within a query on tables, a parameter is qualified by the name of its function.
    fn parameter(&self, number: usize) -> Result<Term> {
        let Stored::Body(routine) = self.kind else { return unsupported() };
        let Some((name, oid)) = routine.parameters.get(number.wrapping_sub(1)) else { return unsupported() };
        let Some((ty, modifier)) = self.binder.environment.catalog.declared_type(*oid) else {
            return unsupported();
        };
        let doc = match (name.is_empty(), self.levels.borrow().iter().all(|level| level.is_empty())) {
            (true, _) => format!("${number}"),
            (false, true) => quote_name(name),
            (false, false) => format!("{}.{}", quote_name(&routine.name), quote_name(name)),
        };
        Ok(Term::new(doc, Class::Atom, ty).with_modifier(modifier))
    }

    fn written_cast(&self, operand: &ast::Expr, written: &TypeName) -> Result<Term> {
        let (ty, modifier) = self.binder.data_type(written)?;
        match (operand.without_parens(), ty) {
            // A stored definition names a relation by its OID.
            (ast::Expr::Literal(Literal::Number(digits), _), Type::Regclass)
                if let Ok(id) = digits.parse() =>
            {
                Ok(self.constant(Value::Int(id), ty))
            }
            (ast::Expr::Array(elements), Type::Array(_)) if modifier.domain().is_none() => {
                self.cast_array(elements, (ty, modifier))
            }
            (ast::Expr::Row(fields), Type::Composite(_)) => {
                let attributes = ty.attributes().unwrap_or_default();
                let field = |(term, attribute): (Term, &trandb_sql_types::data_types::Attribute)| {
                    self.cast(term, (attribute.ty, attribute.modifier), false)
                };
                let fields = self
                    .exprs(fields)?
                    .into_iter()
                    .zip(attributes.iter())
                    .map(field)
                    .collect::<Result<_>>()?;
                Ok(Term::new(text![self.row(fields), "::", self.type_name(ty, modifier)], Class::Atom, ty))
            }
            _ => self.cast(self.expr(operand)?, (ty, modifier), true),
        }
    }

    /// A cast of `ARRAY[…]` applies to its elements.
    fn cast_array(&self, elements: &[ast::Expr], (ty, modifier): (Type, Modifier)) -> Result<Term> {
        if elements.is_empty() {
            return Ok(Term::new(format!("ARRAY[]::{}", self.type_name(ty, modifier)), Class::Atom, ty));
        }
        let element = |expr: &ast::Expr| match expr {
            ast::Expr::Array(inner) => self.cast_array(inner, (ty, modifier)),
            _ => {
                let term = self.expr(expr)?;
                let to = ty.element().filter(|_| term.ty.element().is_none()).unwrap_or(ty);
                self.cast(term, (to, modifier), true)
            }
        };
        let elements = elements.iter().map(element).collect::<Result<Vec<_>>>()?;
        Ok(Term::new(text!["ARRAY[", list(elements), "]"], Class::Atom, ty).with_modifier(modifier))
    }

    pub(super) fn array(&self, (elements, (ty, _)): (Vec<Term>, (Type, Modifier))) -> Result<Term> {
        if elements.is_empty() {
            return unsupported();
        }
        Ok(Term::new(
            text!["ARRAY[", list(elements), "]"],
            Class::Atom,
            if let Type::Array(_) = ty { ty } else { array_type(ty)? },
        ))
    }

    pub(super) fn row(&self, fields: Vec<Term>) -> Doc {
        text!["ROW(", Doc::join(fields.into_iter().map(|field| self.in_list(field)), ", "), ")"]
    }

    fn case(
        &self,
        operand: Option<&ast::Expr>,
        branches: &[(ast::Expr, ast::Expr)],
        otherwise: Option<&ast::Expr>,
    ) -> Result<Term> {
        let operand = operand.map(|operand| self.settled(self.expr(operand)?)).transpose()?;
        let mut results = vec![
            otherwise
                .map_or_else(|| Ok(self.constant(Value::Null, Type::Unknown)), |result| self.expr(result))?,
        ];
        let mut tests = Vec::new();
        for (test, result) in branches {
            tests.push(match &operand {
                Some(operand) => self.operands("=", operand.clone(), self.expr(test)?)?.1,
                None => self.condition(test)?,
            });
            results.push(self.expr(result)?);
        }
        let (mut results, (ty, modifier)) = self.unified(results)?;
        let otherwise = results.remove(0);

        let mut doc = text![Doc::line(0), "CASE", Doc::indent(HALF_STEP)];
        doc.push(operand.map(|operand| text![" ", operand.doc]).unwrap_or_default());
        for (test, result) in tests.into_iter().zip(results) {
            let test = test.uncast.map_or(test.doc, |inner| inner.doc);
            doc.push(text![Doc::line_or_space(), "WHEN ", test, " THEN ", result.doc]);
        }
        doc.push(text![
            Doc::line_or_space(),
            "ELSE ",
            otherwise.doc,
            Doc::indent(-HALF_STEP),
            Doc::line_or_space(),
            "END"
        ]);
        Ok(Term::new(doc, Class::Atom, ty).with_modifier(modifier))
    }

    /// A query in parentheses, and the types of its columns.
    pub(super) fn subquery(&self, query: &ast::Query) -> Result<(Doc, Vec<(Type, Modifier)>)> {
        let query = self.query(query)?;
        let types = self.column_types(&query)?;
        Ok((text!["(", self.query_doc(query, &[], false)?, ")"], types))
    }

    /// A field of a whole row is a column.
    fn indirection(&self, base: &ast::Expr, accessors: &[Accessor]) -> Result<Term> {
        let term = self.expr(base)?;
        match (base.without_parens(), accessors) {
            (ast::Expr::WholeRow(table) | ast::Expr::Column(table), [Accessor::Field(field), rest @ ..])
                if term.class == Class::Column && term.column.is_none() && term.ty.is_user_defined() =>
            {
                let (bound, (doc, name)) = (
                    self.binder.field(term.stand_in(), &field.name)?,
                    self.column(Some(table.name()), &field.name, false),
                );
                self.accessors(
                    Term {
                        column: Some(name),
                        ..Term::new(doc, Class::Column, bound.ty).with_modifier(bound.modifier)
                    },
                    rest,
                )
            }
            _ => self.accessors(term, accessors),
        }
    }

    fn accessors(&self, mut base: Term, mut accessors: &[Accessor]) -> Result<Term> {
        while let Some(first) = accessors.first() {
            let subscripts = accessors
                .iter()
                .take_while(|next| matches!(next, Accessor::Subscript(_) | Accessor::Slice(..)))
                .count();
            let (step, rest) = accessors.split_at(subscripts.max(1));
            let (class, is_bare) = match first {
                Accessor::Field(_) => (Class::Field, matches!(base.class, Class::Subscript | Class::Field)),
                _ => (Class::Subscript, matches!(base.class, Class::Column | Class::Field)),
            };
            let (ty, modifier) = match (first, base.ty.element()) {
                (Accessor::Field(field), _) => {
                    self.binder.field(base.stand_in(), &field.name).map(|field| (field.ty, field.modifier))?
                }
                (_, Some(element)) if step.iter().all(|next| matches!(next, Accessor::Subscript(_))) => {
                    (element, self.binder.environment.catalog.element_modifier(base.modifier))
                }
                (_, None) if base.ty == Type::Hstore => (Type::Text, Modifier::NONE),
                (_, None) if base.ty != Type::Jsonb => return unsupported(),
                _ => (base.ty, base.modifier),
            };
            let mut doc = if is_bare { base.doc } else { text!["(", base.doc, ")"] };
            for accessor in step {
                doc.push(self.accessor(
                    accessor,
                    if matches!(base.ty, Type::Jsonb | Type::Hstore) { Type::Text } else { Type::Int4 },
                )?);
            }
            (base, accessors) = (Term::new(doc, class, ty).with_modifier(modifier), rest);
        }
        Ok(base)
    }

    fn accessor(&self, accessor: &Accessor, subscript: Type) -> Result<Doc> {
        let index = |expr: Option<&ast::Expr>| -> Result<Doc> {
            expr.map_or_else(
                || Ok(Doc::default()),
                |expr| Ok(self.assigned(self.expr(expr)?, subscript)?.doc),
            )
        };
        Ok(match accessor {
            Accessor::Field(field) => text![".", quote_name(&field.name)],
            Accessor::Subscript(only) => text!["[", index(Some(only))?, "]"],
            Accessor::Slice(lower, upper) => {
                text!["[", index(lower.as_ref())?, ":", index(upper.as_ref())?, "]"]
            }
            Accessor::Star => return unsupported(),
        })
    }
}
