//! Estimates the memory of statements and plans.

use super::Planned;
use trandb_sql_expr::plan::{Expr, Kind as ExprKind, Plan};
use trandb_sql_types::parse::token::significant;

/// The memory of a parsed statement: for itself, for each token, and for each byte of its text.
const STATEMENT_BYTES: (usize, usize, usize) = (2 << 10, 96, 4);

/// The memory of a plan's node besides its expressions.
const NODE_BYTES: usize = 512;

/// An estimate of the memory of a statement with this text, without its plans.
pub(super) fn statement_bytes(text: &str) -> usize {
    STATEMENT_BYTES.0 + STATEMENT_BYTES.1 * significant(text).count() + STATEMENT_BYTES.2 * text.len()
}

fn expr_bytes(expr: &Expr) -> usize {
    let mut bytes = 0;
    expr.any(&mut |part| {
        let own = if let ExprKind::Const(value) = &part.kind { value.weight() } else { 0 };
        bytes += size_of::<Expr>() + own + part.subplan().map_or(0, plan_bytes);
        false
    });
    bytes
}

fn plan_bytes(plan: &Plan) -> usize {
    let (exprs, inputs) = plan.parts();
    NODE_BYTES
        + exprs
            .into_iter()
            .map(expr_bytes)
            .chain(inputs.into_iter().map(|(input, _)| plan_bytes(input)))
            .sum::<usize>()
}

impl Planned {
    /// An estimate of its memory.
    pub(crate) fn bytes(&self) -> usize {
        let of_change = if let Self::Change(change, _) = self { change.exprs() } else { Vec::new() };
        plan_bytes(self.as_ref()) + of_change.into_iter().map(expr_bytes).sum::<usize>()
    }
}
