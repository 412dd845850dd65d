//! Evaluates the predicates of a JSON path, in three-valued logic.

use super::evaluator::{Evaluator, Flow, Operand, Stop};
use trandb_sql_expr::functions::regex::Regex;
use trandb_sql_types::budget::{STEP, spend};
use trandb_sql_types::error::Result;
use trandb_sql_types::value::jsonpath::Node;
use trandb_sql_types::value::{Comparison, Json};

/// None stands for unknown.
type Truth = Option<bool>;

fn string(operand: &Operand) -> Option<&str> {
    if let Operand::Scalar(json) = operand { json.as_str() } else { None }
}

/// Translates the flags of XQuery to those of the regular expression functions.
fn regex_flags(flags: &str) -> String {
    let mode = match (flags.contains('q'), flags.contains('s'), flags.contains('m')) {
        (true, ..) => 'q',
        (_, true, true) => 'w',
        (_, true, false) => 's',
        (_, false, true) => 'n',
        (_, false, false) => 'p',
    };
    flags.chars().filter(|flag| *flag == 'i').chain([mode]).collect()
}

impl Evaluator<'_> {
    pub(super) fn test(self, node: &Node) -> Result<Truth> {
        match self.try_test(node) {
            Ok(truth) => Ok(truth),
            Err(Stop::Fatal(error)) => Err(error),
            Err(_) => Ok(None),
        }
    }

    fn try_test(self, node: &Node) -> Flow<Truth> {
        Ok(match node {
            Node::And(left, right) => self.connect(left, right, false)?,
            Node::Or(left, right) => self.connect(left, right, true)?,
            Node::Not(inner) => self.test(inner)?.map(|truth| !truth),
            Node::IsUnknown(inner) => Some(self.test(inner)?.is_none()),
            Node::Exists(inner) => Some(self.exists(inner)?),
            Node::Compare(comparison, left, right) => {
                let (lefts, rights) = (self.operands(left, true)?, self.operands(right, true)?);
                self.any(&lefts, |left| self.any(&rights, |right| self.compare(*comparison, left, right)))?
            }
            Node::StartsWith(tested, prefix) => {
                let (tested, prefix) = (self.operands(tested, true)?, self.operands(prefix, false)?);
                let prefix = prefix.first().and_then(string);
                self.any(&tested, |tested| {
                    Ok(string(tested).zip(prefix).map(|(tested, prefix)| tested.starts_with(prefix)))
                })?
            }
            Node::LikeRegex { tested, pattern, flags } => {
                let regex = Regex::compile(pattern, &regex_flags(flags), self.regex_ctype)?;
                self.any(&self.operands(tested, true)?, |tested| {
                    string(tested).map(|text| regex.is_match(text)).transpose()
                })?
            }
            _ => None,
        })
    }

    /// `&&` or `||`, which one side decides by having the value `decisive`.
    fn connect(self, left: &Node, right: &Node, decisive: bool) -> Result<Truth> {
        let left = self.test(left)?;
        if left == Some(decisive) {
            return Ok(left);
        }
        let right = self.test(right)?;
        Ok(if right == Some(!decisive) { left } else { right })
    }

    /// Whether a test holds for some operand. Unknown outweighs true in strict mode only.
    fn any(self, operands: &[Operand], test: impl Fn(&Operand) -> Result<Truth>) -> Result<Truth> {
        let mut result = Some(false);
        for operand in operands {
            spend(STEP)?;
            match test(operand)? {
                Some(false) => {}
                truth if truth.is_none() == self.is_strict => return Ok(truth),
                truth => result = truth,
            }
        }
        Ok(result)
    }

    fn compare(self, comparison: Comparison, left: &Operand, right: &Operand) -> Result<Truth> {
        Ok(match (left, right) {
            (Operand::Scalar(left), Operand::Scalar(right)) if left.kind() == right.kind() => {
                Some(comparison.holds(left.compare(right)))
            }
            (Operand::Scalar(Json::Null), _) | (_, Operand::Scalar(Json::Null)) => {
                Some(comparison == Comparison::NotEqual)
            }
            (Operand::Time(left), Operand::Time(right)) => {
                left.compare(*right, self.may_use_zone)?.map(|order| comparison.holds(order))
            }
            _ => None,
        })
    }
}
