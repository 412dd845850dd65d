//! Operators, and the predicates that PostgreSQL rewrites to them.

use super::layout::{Doc, text};
use super::term::{Class, Term, list};
use super::{Printer, unsupported};
use crate::bind::operators::operator_extension;
use trandb_sql_expr::functions::overload::array_type;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{self, IsTest, LikeKind, Literal};
use trandb_sql_types::value::Value;

fn is_comparison(operator: &str) -> bool {
    matches!(operator, "=" | "<>" | "<" | "<=" | ">" | ">=")
}

/// The operand types of PostgreSQL's operator, which may mix types where the binder casts both sides to `bound`.
fn mixed_types(operator: &str, given: [Type; 2], bound: [Type; 2]) -> [Type; 2] {
    let are_all = |test: fn(Type) -> bool| given.into_iter().all(test);
    let is_mixed = is_comparison(operator) || matches!(operator, "+" | "-" | "*" | "/");
    let each = |own: &dyn Fn(Type, Type) -> Type| [0, 1].map(|side| own(given[side], bound[side]));
    let as_text = |ty: Type| if matches!(ty, Type::Varchar | Type::Unknown) { Type::Text } else { ty };
    match bound {
        _ if is_mixed && are_all(Type::is_integer) || given == [Type::Xid, Type::Int4] => given,
        // Only a pattern operator of `citext` itself ignores case.
        [_, right] if given[0] == Type::Citext && operator.contains('~') => [
            Type::Citext,
            if matches!(given[1], Type::Unknown | Type::Citext) { Type::Citext } else { right },
        ],
        _ if is_mixed && given.contains(&Type::Date) && given.contains(&Type::Interval) => given,
        [Type::Float8, Type::Float8] if is_mixed => {
            each(&|given, bound| if given == Type::Float4 { given } else { bound })
        }
        [Type::Timestamp | Type::Timestamptz, _]
            if is_comparison(operator) && are_all(|ty| ty.category() == 'D') =>
        {
            given
        }
        [Type::Text | Type::Varchar, Type::Text | Type::Varchar] if operator == "||" => {
            each(&|given, bound| {
                if given.is_text() || matches!(given, Type::Unknown | Type::Citext) {
                    as_text(bound)
                } else {
                    Type::Any
                }
            })
        }
        [Type::Text, Type::Text] if is_comparison(operator) && given.contains(&Type::Name) => {
            each(&|given, bound| if given == Type::Name { given } else { bound })
        }
        [Type::Text, right] if operator.contains('~') && matches!(given[0], Type::Name | Type::Char) => {
            [given[0], right]
        }
        [Type::Varchar, Type::Varchar] => [Type::Text; 2],
        [Type::Cidr, Type::Cidr] => [Type::Inet; 2],
        [left, _]
            if is_comparison(operator) && left.is_object_number() && !given.contains(&Type::Unknown) =>
        {
            [Type::Oid; 2]
        }
        _ => bound,
    }
}

impl Printer<'_> {
    pub(super) fn operation(&self, expr: &ast::Expr) -> Result<Term> {
        use ast::Expr as E;
        match expr {
            E::Prefix { operator, operand } => self.prefix(operator, self.expr(operand)?),
            E::Binary { operator, left, right, .. } => self.written_binary(operator, left, right),
            E::And(_) | E::Or(_) => {
                let class = if matches!(expr, E::And(_)) { Class::And } else { Class::Or };
                let operands = chain(expr, expr).into_iter().map(|operand| self.condition(operand));
                Ok(self.junction(class, operands.collect::<Result<_>>()?))
            }
            E::Not(operand) => Ok(self.not(self.condition(operand)?, true)),
            E::Is { operand, test, negated } => self.is(self.expr(operand)?, *test, *negated),
            E::IsDistinctFrom { left, right, negated } => self.distinct(left, right, *negated),
            E::Between { operand, low, high, negated, symmetric } => {
                let ([above, below], [within, either]) = if *negated {
                    (["<", ">"], [Class::Or, Class::And])
                } else {
                    ([">=", "<="], [Class::And, Class::Or])
                };
                let (value, low, high) = (self.expr(operand)?, self.expr(low)?, self.expr(high)?);
                let range = |low: &Term, high: &Term| -> Result<Term> {
                    let tests = vec![
                        self.binary(above, value.clone(), low.clone())?,
                        self.binary(below, value.clone(), high.clone())?,
                    ];
                    Ok(self.junction(within, tests))
                };
                if *symmetric {
                    Ok(self.junction(either, vec![range(&low, &high)?, range(&high, &low)?]))
                } else {
                    range(&low, &high)
                }
            }
            E::InList { operand, list, negated } => self.in_values(operand, list, *negated),
            E::InSubquery { operand, query, negated } => {
                Ok(self.not(self.any_row(operand, "=", query, false)?, *negated))
            }
            E::Quantified { operator, left, right, all } => match right.without_parens() {
                E::Subquery(query) => self.any_row(left, operator, query, *all),
                right => self.any_element(operator, self.expr(left)?, self.expr(right)?, *all),
            },
            E::Like { kind, operand, pattern, escape, negated } => {
                let (operator, function) = match kind {
                    LikeKind::Like => ("~~", escape.as_ref().map(|_| "like_escape")),
                    LikeKind::ILike => ("~~*", escape.as_ref().map(|_| "like_escape")),
                    LikeKind::SimilarTo => ("~", Some("similar_to_escape")),
                };
                let mut right = self.expr(pattern)?;
                if let Some(function) = function {
                    let args = [right]
                        .into_iter()
                        .chain(escape.as_deref().map(|escape| self.expr(escape)).transpose()?);
                    let args = args.map(|arg| self.implicit(arg, Type::Text)).collect::<Result<Vec<_>>>()?;
                    right = Term::new(text![function, "(", list(args), ")"], Class::Call, Type::Text);
                }
                self.binary(
                    &format!("{}{operator}", if *negated { "!" } else { "" }),
                    self.expr(operand)?,
                    right,
                )
            }
            E::AtTimeZone { operand, zone } => {
                let args = vec![self.expr(zone)?, self.expr(operand)?];
                let bound = self.binder.call_bound("timezone", args.iter().map(Term::stand_in).collect())?;
                let args = self.arguments("timezone", args, &bound)?.into_iter().rev();
                let args = args.map(|arg| self.operand(self.without_cast(arg), Class::Cast, false));
                Ok(Term::new(text!["(", Doc::join(args, " AT TIME ZONE "), ")"], Class::Call, bound.ty))
            }
            _ => unsupported(),
        }
    }

    fn prefix(&self, operator: &str, operand: Term) -> Result<Term> {
        let (operand, ty) = match operator {
            "+" | "@" => (operand.clone(), operand.ty),
            "|/" | "||/" => (self.implicit(operand, Type::Float8)?, Type::Float8),
            _ => {
                let bound = self.binder.call_bound(operator, vec![operand.stand_in()])?;
                (self.arguments(operator, vec![operand], &bound)?.remove(0), bound.ty)
            }
        };
        let (class, name) = (Class::Operator(None), self.operator_name(operator, &[operand.ty]));
        Ok(Term::new(self.grouped(text![name, " ", self.operand(operand, class, false)]), class, ty))
    }

    /// The types that an operator takes, and that of its result.
    fn operator_types(&self, operator: &str, left: &Term, right: &Term) -> Result<([Type; 2], Type)> {
        let bound = self.binder.binary(operator, left.stand_in(), right.stand_in())?;
        let given = [left.ty, right.ty];
        let types = match &bound.kind {
            _ if given.iter().all(|ty| ty.is_record()) => given,
            Kind::Compare { left, right, .. } => [left.ty, right.ty],
            Kind::Call { args, .. } if args.len() >= 2 => [args[0].ty, args[1].ty],
            _ => return unsupported(),
        };
        Ok((mixed_types(operator, given, types), bound.ty))
    }

    /// Casts the operands of an operator.
    pub(super) fn operands(&self, operator: &str, left: Term, right: Term) -> Result<(Term, Term, Type)> {
        let ([first, second], ty) = self.operator_types(operator, &left, &right)?;
        Ok((self.implicit(left, first)?, self.implicit(right, second)?, ty))
    }

    /// An operator of an extension has its schema, unless the search path finds it.
    fn operator_name(&self, operator: &str, types: &[Type]) -> String {
        let (catalog, path) = (&self.binder.environment.catalog, &self.binder.environment.path);
        let extension = match types {
            [Type::Citext, _] if operator != "||" => Some("citext"),
            [Type::Text, Type::Text] if operator.contains('%') || operator.contains("<->") => Some("pg_trgm"),
            _ => operator_extension(operator, types),
        };
        let schema = extension
            .filter(|name| catalog.has_extension(name))
            .map(|name| catalog.schema_name(catalog.extension_schema(name)));
        match schema.filter(|schema| schema != "pg_catalog" && !path.contains(schema)) {
            Some(schema) => format!("OPERATOR({}.{operator})", quote_name(&schema)),
            None => operator.to_owned(),
        }
    }

    fn binary(&self, operator: &str, left: Term, right: Term) -> Result<Term> {
        let (left, right, ty) = self.operands(operator, left, right)?;
        let class = Class::Operator(match operator {
            "+" | "-" => Some(1),
            "*" | "/" | "%" => Some(2),
            _ => None,
        });
        let name = format!(" {} ", self.operator_name(operator, &[left.ty, right.ty]));
        Ok(Term::new(
            self.grouped(text![self.operand(left, class, true), name, self.operand(right, class, false)]),
            class,
            ty,
        ))
    }

    /// Two row constructors are compared field by field.
    fn written_binary(&self, operator: &str, left: &ast::Expr, right: &ast::Expr) -> Result<Term> {
        let pairs = match (left.without_parens(), right.without_parens()) {
            (ast::Expr::Row(left), ast::Expr::Row(right)) => {
                self.exprs(left)?.into_iter().zip(self.exprs(right)?)
            }
            (ast::Expr::Row(_), ast::Expr::Subquery(query)) => {
                return self.compared_with_query(left, operator, query, &format!(" {operator} "));
            }
            _ => return self.binary(operator, self.expr(left)?, self.expr(right)?),
        };
        if matches!(operator, "=" | "<>") {
            let tests =
                pairs.map(|(left, right)| self.binary(operator, left, right)).collect::<Result<_>>()?;
            return Ok(self.junction(if operator == "=" { Class::And } else { Class::Or }, tests));
        }
        let cast = pairs
            .map(|(left, right)| self.operands(operator, left, right).map(|(left, right, _)| (left, right)));
        let (left, right) = cast.collect::<Result<(Vec<_>, Vec<_>)>>()?;
        Ok(Term::new(
            text!["(", self.row(left), format!(" {operator} "), self.row(right), ")"],
            Class::Other,
            Type::Bool,
        ))
    }

    /// `AND` or `OR`.
    fn junction(&self, class: Class, mut operands: Vec<Term>) -> Term {
        if operands.len() == 1 {
            return operands.remove(0);
        }
        let operands =
            operands.into_iter().map(|operand| self.operand(self.without_cast(operand), class, false));
        Term::new(
            self.grouped(Doc::join(operands, if class == Class::And { " AND " } else { " OR " })),
            class,
            Type::Bool,
        )
    }

    fn not(&self, operand: Term, is_negated: bool) -> Term {
        if !is_negated {
            return operand;
        }
        Term::new(
            self.grouped(text!["NOT ", self.operand(self.without_cast(operand), Class::Not, false)]),
            Class::Not,
            Type::Bool,
        )
    }

    fn is(&self, operand: Term, test: IsTest, is_negated: bool) -> Result<Term> {
        let word = match test {
            IsTest::Null => "NULL",
            IsTest::True => "TRUE",
            IsTest::False => "FALSE",
            IsTest::Unknown => "UNKNOWN",
        };
        let operand = if test == IsTest::Null { operand } else { self.assigned(operand, Type::Bool)? };
        let doc = text![
            self.operand(operand, Class::Test, false),
            if is_negated { " IS NOT " } else { " IS " },
            word
        ];
        Ok(Term::new(self.grouped(doc), Class::Test, Type::Bool))
    }

    fn distinct(&self, left: &ast::Expr, right: &ast::Expr, is_negated: bool) -> Result<Term> {
        let one = |left: Term, right: Term| -> Result<Term> {
            let (left, right, _) = self.operands("=", left, right)?;
            let sides = [left, right].map(|side| self.operand(side, Class::Test, false));
            Ok(Term::new(self.grouped(Doc::join(sides, " IS DISTINCT FROM ")), Class::Test, Type::Bool))
        };
        let test = match (left.without_parens(), right.without_parens()) {
            (other, ast::Expr::Literal(Literal::Null, _)) | (ast::Expr::Literal(Literal::Null, _), other) => {
                let other = self.expr(other)?;
                // For a row, `IS NULL` would test its fields.
                if !other.ty.is_record() {
                    return self.is(other, IsTest::Null, !is_negated);
                }
                let doc = text![
                    self.operand(other, Class::Test, false),
                    if is_negated { " IS NOT" } else { " IS" },
                    " DISTINCT FROM NULL"
                ];
                return Ok(Term::new(self.grouped(doc), Class::Test, Type::Bool));
            }
            (ast::Expr::Row(left), ast::Expr::Row(right)) => {
                let tests = self
                    .exprs(left)?
                    .into_iter()
                    .zip(self.exprs(right)?)
                    .map(|(left, right)| one(left, right));
                self.nested_junction(Class::Or, tests.collect::<Result<_>>()?)?
            }
            _ => one(self.expr(left)?, self.expr(right)?)?,
        };
        Ok(self.not(test, is_negated))
    }

    /// `((a OR b) OR c)`
    fn nested_junction(&self, class: Class, operands: Vec<Term>) -> Result<Term> {
        operands
            .into_iter()
            .reduce(|all, next| self.junction(class, vec![all, next]))
            .map_or_else(unsupported, Ok)
    }

    /// The items of `IN` that read no column form an array, and the others are compared one by one.
    fn in_values(&self, operand: &ast::Expr, items: &[ast::Expr], is_negated: bool) -> Result<Term> {
        let (operator, class) = if is_negated { ("<>", Class::And) } else { ("=", Class::Or) };
        let value = self.expr(operand)?;
        if value.ty.is_record() {
            let tests = items.iter().map(|item| self.written_binary(operator, operand, item));
            return self.nested_junction(class, tests.collect::<Result<_>>()?);
        }

        let (mut items, mut tests) = (self.exprs(items)?, Vec::new());
        let constants: Vec<Expr> = [&value]
            .into_iter()
            .chain(items.iter().filter(|item| !item.has_columns))
            .map(Term::stand_in)
            .collect();
        if let Some(ty) = self
            .binder
            .common_type(&constants, "IN")
            .ok()
            .filter(|ty| constants.len() > 2 && ty.element().is_none())
        {
            let elements = items.extract_if(.., |item| !item.has_columns).map(|item| self.implicit(item, ty));
            let array = self.array((elements.collect::<Result<_>>()?, (ty, Modifier::NONE)))?;
            tests.push(self.any_element(operator, value.clone(), array, is_negated)?);
        }
        for item in items {
            tests.push(self.binary(operator, value.clone(), item)?);
        }
        self.nested_junction(class, tests)
    }

    /// `left op ANY (array)`
    fn any_element(&self, operator: &str, left: Term, array: Term, all: bool) -> Result<Term> {
        let element = match array.ty.element() {
            Some(ty) => Term::new("", Class::Atom, ty),
            None => self.constant(Value::Null, Type::Unknown),
        };
        let (types, _) = self.operator_types(operator, &left, &element)?;
        let array = if array.ty.element() == Some(types[1]) {
            array
        } else {
            self.implicit(array, array_type(types[1])?)?
        };
        let (left, array) = (
            self.operand(self.implicit(left, types[0])?, Class::Other, true),
            self.operand(array, Class::Other, false),
        );
        let words =
            format!(" {} {} (", self.operator_name(operator, &types), if all { "ALL" } else { "ANY" });
        Ok(Term::new(self.grouped(text![left, words, array, ")"]), Class::Other, Type::Bool))
    }

    /// `left op ANY (query)`
    fn any_row(&self, left: &ast::Expr, operator: &str, query: &ast::Query, all: bool) -> Result<Term> {
        let words = if operator == "=" && !all {
            " IN ".to_owned()
        } else {
            format!(" {operator} {} ", if all { "ALL" } else { "ANY" })
        };
        self.compared_with_query(left, operator, query, &words)
    }

    fn compared_with_query(
        &self,
        left: &ast::Expr,
        operator: &str,
        query: &ast::Query,
        words: &str,
    ) -> Result<Term> {
        let left = match left.without_parens() {
            ast::Expr::Row(fields) => self.exprs(fields)?,
            only => vec![self.expr(only)?],
        };
        let (query, columns) = self.subquery(query)?;
        if columns.len() != left.len() {
            return unsupported();
        }
        let cast = |(left, (ty, _)): (Term, (Type, _))| {
            Ok(self.operands(operator, left, Term::new("", Class::Atom, ty))?.0)
        };
        let mut left = left.into_iter().zip(columns).map(cast).collect::<Result<Vec<_>>>()?;
        let left = match left.len() {
            1 if matches!(left[0].class, Class::Operator(Some(_))) => left.remove(0).doc,
            1 => self.operand(left.remove(0), Class::Other, true),
            _ => text!["(", list(left), ")"],
        };
        Ok(Term::new(text!["(", left, words, query, ")"], Class::Test, Type::Bool))
    }
}

/// The operands of `AND` or `OR`, including those of a first operand with the same operator as `outer`.
fn chain<'a>(expr: &'a ast::Expr, outer: &ast::Expr) -> Vec<&'a ast::Expr> {
    match (expr.without_parens(), outer) {
        (ast::Expr::And(operands), ast::Expr::And(_)) | (ast::Expr::Or(operands), ast::Expr::Or(_)) => {
            operands
                .iter()
                .take(1)
                .flat_map(|first| chain(first, outer))
                .chain(operands.iter().skip(1))
                .collect()
        }
        _ => vec![expr],
    }
}
