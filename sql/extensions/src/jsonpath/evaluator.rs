//! Evaluates the expressions of a JSON path.

use super::datetime::DateTime;
use std::cell::RefCell;
use std::collections::BTreeMap;
use trandb_sql_types::budget::{STEP, reserve, spend};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::jsonpath::Node;
use trandb_sql_types::value::{Decimal, Json};

/// The SQLSTATEs of SQL/JSON.
pub(super) mod state {
    pub(crate) const INVALID_DATETIME_ARGUMENT: &str = "22031";
    pub(crate) const INVALID_SUBSCRIPT: &str = "22033";
    pub(crate) const NON_NUMERIC_ITEM: &str = "22036";
    pub(crate) const SINGLETON_REQUIRED: &str = "22038";
    pub(crate) const ARRAY_NOT_FOUND: &str = "22039";
    pub(crate) const MEMBER_NOT_FOUND: &str = "2203A";
    pub(crate) const NUMBER_NOT_FOUND: &str = "2203B";
    pub(crate) const OBJECT_NOT_FOUND: &str = "2203C";
}

/// Why an evaluation ends early.
pub(super) enum Stop {
    /// The consumer needs no further item.
    Satisfied,
    /// An error that makes a predicate unknown, and that `silent` suppresses.
    Error(SqlError),
    Fatal(SqlError),
}

impl From<SqlError> for Stop {
    fn from(error: SqlError) -> Self {
        Self::Fatal(error)
    }
}

pub(super) type Flow<T = ()> = std::result::Result<T, Stop>;

/// The consumer of a sequence.
pub(super) type Sink<'s> = &'s mut dyn FnMut(Item<'_>) -> Flow;

pub(super) fn fail<T>(state: &'static str, message: impl Into<String>) -> Flow<T> {
    Err(Stop::Error(SqlError::new(state, message)))
}

#[derive(Clone, Copy)]
pub(super) enum Item<'a> {
    Json(&'a Json),
    Time(DateTime),
}

impl Item<'_> {
    pub(super) fn to_json(self) -> Result<Json> {
        match self {
            Self::Json(json) => reserve(json.weight()).map(|()| json.clone()),
            Self::Time(time) => Ok(Json::Text(time.to_text())),
        }
    }
}

/// An item that is kept as the operand of an operator. Operators do not look into arrays and objects.
pub(super) enum Operand {
    Scalar(Json),
    Container,
    Time(DateTime),
}

/// The context of an expression.
#[derive(Clone, Copy)]
pub(super) struct Evaluator<'a> {
    pub(super) root: &'a Json,
    pub(super) variables: Option<&'a Json>,
    /// The values of `@` and `last`.
    pub(super) current: Item<'a>,
    pub(super) last: i64,
    pub(super) is_strict: bool,
    /// An accessor that does not fit its item is an error. Never so after `.**`.
    pub(super) reports_mismatches: bool,
    /// Comparisons may use the session's time zone.
    pub(super) may_use_zone: bool,
    pub(super) regex_ctype: Option<trandb_sql_types::value::collation::Ctype>,
    /// The numbers that `.keyvalue()` has given to objects, by their addresses.
    pub(super) object_ids: &'a RefCell<BTreeMap<usize, i64>>,
}

impl Evaluator<'_> {
    /// Hands each item of an expression to a sink.
    pub(super) fn each(self, node: &Node, sink: Sink<'_>) -> Flow {
        spend(STEP)?;
        match node {
            Node::Root => sink(Item::Json(self.root)),
            Node::Current => sink(self.current),
            Node::Last => sink(Item::Json(&Json::Number(self.last.into()))),
            Node::Literal(json) => sink(Item::Json(json)),
            Node::Variable(name) => {
                let missing = || {
                    SqlError::new(
                        trandb_sql_types::error::state::UNDEFINED_OBJECT,
                        format!("could not find jsonpath variable \"{name}\""),
                    )
                };
                sink(Item::Json(
                    self.variables.map_or(Some(&Json::Null), |all| all.member(name)).ok_or_else(missing)?,
                ))
            }
            Node::Access(start, steps) => self.each(start, &mut |item| self.follow(steps, item, sink)),
            Node::Sign(sign, inner) => {
                self.operands(inner, true)?.into_iter().try_for_each(|operand| match operand {
                    Operand::Scalar(Json::Number(number)) => {
                        sink(Item::Json(&Json::Number(if *sign == '-' { number.negate() } else { number })))
                    }
                    _ => fail(
                        state::NUMBER_NOT_FOUND,
                        format!("operand of unary jsonpath operator {sign} is not a numeric value"),
                    ),
                })
            }
            Node::Arithmetic(sign, left, right) => {
                sink(Item::Json(&Json::Number(self.arithmetic(*sign, left, right)?)))
            }
            predicate => sink(Item::Json(&self.test(predicate)?.map_or(Json::Null, Json::Bool))),
        }
    }

    /// Hands an item to a sink, or in lax mode the elements of an array.
    pub(super) fn unwrapped(self, item: Item<'_>, sink: Sink<'_>) -> Flow {
        match item {
            Item::Json(Json::Array(elements)) if !self.is_strict => {
                spend(elements.len() * STEP)?;
                elements.iter().try_for_each(|element| sink(Item::Json(element)))
            }
            _ => sink(item),
        }
    }

    pub(super) fn operands(self, node: &Node, unwraps: bool) -> Flow<Vec<Operand>> {
        let mut operands = Vec::new();
        let mut keep = |item: Item<'_>| -> Flow {
            reserve(size_of::<Operand>())?;
            operands.push(match item {
                Item::Json(json) if json.is_scalar() => Operand::Scalar(item.to_json()?),
                Item::Json(_) => Operand::Container,
                Item::Time(time) => Operand::Time(time),
            });
            Ok(())
        };
        self.each(node, &mut |item| if unwraps { self.unwrapped(item, &mut keep) } else { keep(item) })?;
        Ok(operands)
    }

    fn arithmetic(self, sign: char, left: &Node, right: &Node) -> Flow<Decimal> {
        let (left, right) = (self.operands(left, true)?, self.operands(right, true)?);
        let ([Operand::Scalar(Json::Number(left))], [Operand::Scalar(Json::Number(right))]) =
            (&left[..], &right[..])
        else {
            return fail(
                state::SINGLETON_REQUIRED,
                format!("operand of jsonpath operator {sign} is not a single numeric value"),
            );
        };
        let result = match sign {
            '+' => Ok(left.add(right)),
            '-' => Ok(left.subtract(right)),
            '*' => Ok(left.multiply(right)),
            '/' => left.divide(right),
            _ => left.remainder(right),
        };
        result.and_then(Decimal::checked).map_err(Stop::Error)
    }

    /// Whether an expression has an item. In strict mode, an error after the first one counts too.
    pub(super) fn exists(self, node: &Node) -> Flow<bool> {
        if let (Node::Sign(_, inner), false) = (node, self.is_strict) {
            return Ok(self
                .operands(inner, true)?
                .iter()
                .any(|operand| matches!(operand, Operand::Scalar(Json::Number(_)))));
        }
        let mut exists = false;
        let flow = self.each(node, &mut |_| {
            exists = true;
            if self.is_strict { Ok(()) } else { Err(Stop::Satisfied) }
        });
        match flow {
            Ok(()) | Err(Stop::Satisfied) => Ok(exists),
            Err(stop) => Err(stop),
        }
    }
}
