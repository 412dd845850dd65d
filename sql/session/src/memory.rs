//! Charges what a session keeps between statements to its account, and shows the node's accounts.

use super::Session;
use super::planning::Planned;
use trandb_memory::{Charge, Kind, Owner};
use trandb_sql_exec::exec::out_of_memory;
use trandb_sql_expr::plan::{Expr, Kind as ExprKind, Plan};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::token::significant;
use trandb_sql_types::value::{Row, Value};

/// The memory of a parsed statement: for itself, for each token, and for each byte of its text.
const STATEMENT_BYTES: (usize, usize, usize) = (2 << 10, 96, 4);

/// The memory of a plan's node besides its expressions.
const NODE_BYTES: usize = 512;

/// The memory of a setting besides its name and value. A transaction keeps up to three copies of each.
const SETTING_BYTES: usize = 96;
const SETTING_COPIES: usize = 3;

/// A shorter value of a built-in setting is not counted, because there are few of these.
const COUNTED_VALUE_BYTES: usize = 1 << 10;

/// An estimate of the memory of a statement with this text, without its plans.
pub(super) fn statement_bytes(text: &str) -> usize {
    STATEMENT_BYTES.0 + STATEMENT_BYTES.1 * significant(text).count() + STATEMENT_BYTES.2 * text.len()
}

fn setting_bytes(name: &str, value: &str) -> usize {
    if name.contains('.') || value.len() >= COUNTED_VALUE_BYTES {
        SETTING_BYTES + name.len() + value.len()
    } else {
        0
    }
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
    pub(super) fn bytes(&self) -> usize {
        let of_change = if let Self::Change(change, _) = self { change.exprs() } else { Vec::new() };
        plan_bytes(self.as_ref()) + of_change.into_iter().map(expr_bytes).sum::<usize>()
    }
}

impl Session {
    /// Charges memory to the session until the result is dropped.
    ///
    /// # Errors
    /// `53200` if that exceeds its user's limit or its share of the node.
    pub fn charge(&self, kind: Kind, bytes: usize) -> Result<Charge> {
        let mut charge = self.account.charge(kind);
        charge.resize(bytes).map(|()| charge).map_err(out_of_memory)
    }

    /// The memory of another copy of its settings, if they are large.
    pub(super) fn settings_bytes(&self) -> usize {
        let all = self.settings.all().iter().map(|(name, value)| setting_bytes(name, value));
        if self.settings_charge.is_some() { all.sum() } else { 0 }
    }

    /// Precedes a change of a setting.
    pub(super) fn charge_setting(&mut self, name: &str, value: Option<&str>) -> Result<()> {
        let added = setting_bytes(name, value.unwrap_or_default());
        if added == 0 {
            return Ok(());
        }
        let others = self.settings.all().iter().filter(|(other, _)| !other.eq_ignore_ascii_case(name));
        let bytes = added + others.map(|(name, value)| setting_bytes(name, value)).sum::<usize>();
        let charge = self.settings_charge.get_or_insert_with(|| self.account.charge(Kind::Settings));
        charge.resize(SETTING_COPIES * bytes).map_err(out_of_memory)
    }

    /// The rows of `trandb_memory`. Only a superuser sees those of other users.
    pub(super) fn memory_rows(&self) -> Vec<Row> {
        let sees_all = self.authority().is_superuser();
        let row = |Owner { user, pid, kind, bytes }: Owner| {
            let user = if user.is_empty() { Value::Null } else { Value::text(user) };
            vec![
                user,
                pid.map_or(Value::Null, |pid| Value::Int(pid.into())),
                kind.into(),
                Value::Int(bytes as i64),
            ]
        };
        let owners = self.shared.database.memory_owners().into_iter();
        owners.filter(|owner| sees_all || owner.user == self.user).map(row).collect()
    }
}
