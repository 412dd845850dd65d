//! Finds the predicates that an inverted index serves.

use super::restriction::{is_key, key_column};
use trandb_sql_catalog::definitions::{Index, OperatorClass};
use trandb_sql_catalog::index::{SearchColumn, SearchOperator};
use trandb_sql_expr::plan::{Expr, Kind, Scan, Search, Test};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::value::{Comparison, Value};

/// A predicate of the form `tested sign operand`, or `tested sign ANY (operand)`, whose operand is the same for all rows.
pub(super) struct Operation<'a> {
    pub(super) tested: &'a Expr,
    pub(super) sign: &'static str,
    operand: &'a Expr,
    is_any: bool,
}

/// The operator with the same result for swapped operands.
fn commutator(sign: &'static str) -> Option<&'static str> {
    Some(match sign {
        "=" | "&&" | "-|-" | "@@" | "@@@" | "%" => sign,
        "@>" => "<@",
        "<@" => "@>",
        "<%" => "%>",
        "<<%" => "%>>",
        _ => return None,
    })
}

impl<'a> Operation<'a> {
    pub(super) fn of(predicate: &'a Expr) -> Option<Self> {
        let is_backslash = |escape: &Expr| escape.as_const().and_then(Value::as_text) == Some("\\");
        let (left, sign, right, is_any) = match &predicate.kind {
            Kind::Compare { op: Comparison::Equal, left, right } => (&**left, "=", &**right, false),
            Kind::Call { function, args } => match &args[..] {
                [left, right] => (left, function.name, right, false),
                [left, right, escape] if is_backslash(escape) => (left, function.name, right, false),
                _ => return None,
            },
            Kind::Quantified { test, left, right, all: false } => match test {
                Test::Call(function) => (&**left, function.name, &**right, true),
                Test::Compare(op) => (&**left, op.sign(), &**right, true),
            },
            _ => return None,
        };
        if is_key(right) {
            return Some(Self { tested: left, sign, operand: right, is_any });
        }
        (!is_any && is_key(left)).then_some(Self {
            tested: right,
            sign: commutator(sign)?,
            operand: left,
            is_any,
        })
    }

    /// Distinguishes the operators of all arrays from those of `ltree[]` with the same signs.
    fn compares_arrays(&self) -> bool {
        !self.is_any && self.operand.ty == self.tested.ty
    }

    /// The operator class of an inverted index that would serve it. None for an equality, which a B-tree serves better.
    pub(super) fn class(&self) -> Option<OperatorClass> {
        let class = match self.tested.ty {
            Type::Jsonb => OperatorClass::Jsonb,
            Type::Tsvector => OperatorClass::Tsvector,
            Type::Hstore => OperatorClass::Hstore,
            Type::Ltree => OperatorClass::Ltree,
            Type::Array(Type::Ltree) if !self.compares_arrays() => OperatorClass::LtreeArray,
            Type::Array(_) => OperatorClass::Array,
            Type::Text | Type::Varchar => OperatorClass::Trigram,
            _ => return None,
        };
        SearchOperator::of(class, self.sign)
            .filter(|operator| *operator != SearchOperator::Equal)
            .map(|_| class)
    }
}

/// The column that an operand reads. A cast between arrays of text types keeps the tokens.
fn indexed_column(scan: &Scan, tested: &Expr) -> Option<usize> {
    let has_texts = |expr: &Expr| matches!(expr.ty.element(), Some(Type::Text | Type::Varchar));
    key_column(scan, tested).or_else(|| match &tested.kind {
        Kind::Cast { expr, is_explicit: false } if has_texts(tested) && has_texts(expr) => {
            key_column(scan, expr)
        }
        _ => None,
    })
}

/// The search of an inverted index that finds all rows that pass a predicate.
pub(super) fn search(scan: &Scan, index: &Index, predicate: &Expr) -> Option<Search> {
    let operation = Operation::of(predicate)?;
    let Operation { tested, sign, operand, is_any } = operation;
    let column = &scan.table.columns[indexed_column(scan, tested)?];
    let mut parts = index.columns.iter().enumerate().filter(|(_, part)| part.column == column.id);
    parts.find_map(|(position, _)| {
        let column = SearchColumn { position, class: index.options.class(position), ty: column.ty() };
        if column.ty == Type::Array(&Type::Ltree)
            && operation.compares_arrays() != (column.class == OperatorClass::Array)
        {
            return None;
        }
        let operator = SearchOperator::of(column.class, sign)?;
        Some(Search { column, operator, sign, operand: operand.clone(), is_any })
    })
}
