//! Prints queries.

use super::{clause, list, when};
use crate::ast::{
    Alias, Cte, CteBody, Cycle, Distinct, Expr, GroupBy, Join, JoinCondition, JoinKind, JoinTree,
    LockStrength, LockWait, LockingClause, Query, QueryBody, Search, Select, SelectItem, SetOperator,
    TableRef,
};
use std::fmt::{Display, Formatter, Result};

impl Display for Query {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        if let Some(with) = &self.with {
            write!(f, "WITH {}{} ", when(with.is_recursive, "RECURSIVE "), list(&with.ctes))?;
        }
        write!(f, "{}{}", self.body, clause(" ORDER BY ", &self.order_by, ""))?;
        let offset = clause(" OFFSET ", self.offset.as_slice(), "");
        match &self.limit {
            Some(count) if self.with_ties => {
                write!(f, "{offset} FETCH FIRST ({}) ROWS WITH TIES", count.without_parens())?
            }
            count => write!(f, "{}{offset}", clause(" LIMIT ", count.as_slice(), ""))?,
        }
        self.locks.iter().try_for_each(|lock| write!(f, " {lock}"))
    }
}

impl Display for Cte {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let materialized =
            self.is_materialized.map_or("", |is| if is { " MATERIALIZED" } else { " NOT MATERIALIZED" });
        write!(f, "{} AS{materialized} ", self.alias)?;
        match &self.body {
            CteBody::Query(query) => write!(f, "({query})"),
            // No stored definition changes rows.
            CteBody::Dml(dml) => write!(f, "({} …)", dml.command()),
        }?;
        if let Some(Search { is_breadth_first, columns, sequence }) = &self.search {
            let order = if *is_breadth_first { "BREADTH" } else { "DEPTH" };
            write!(f, " SEARCH {order} FIRST BY {} SET {sequence}", list(columns))?;
        }
        let Some(Cycle { columns, mark, values, path }) = self.cycle.as_deref() else { return Ok(()) };
        write!(f, " CYCLE {} SET {mark}", list(columns))?;
        values.iter().try_for_each(|(value, default)| write!(f, " TO {value} DEFAULT {default}"))?;
        write!(f, " USING {path}")
    }
}

impl Display for QueryBody {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Select(select) => select.fmt(f),
            Self::Values(rows) => write!(f, "VALUES {}", Lists { lists: rows, may_be_bare: false }),
            Self::SetOperation { operator, all, left, right } => {
                write!(f, "{left} {operator}{} {right}", when(*all, " ALL"))
            }
            Self::Paren(query) => write!(f, "({query})"),
        }
    }
}

/// Lists of expressions, each in parentheses.
struct Lists<'a> {
    lists: &'a [Vec<Expr>],
    /// A list of one expression has no parentheses.
    may_be_bare: bool,
}

impl Display for Lists<'_> {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        self.lists.iter().enumerate().try_for_each(|(number, exprs)| match &exprs[..] {
            [only] if self.may_be_bare => write!(f, "{}{only}", when(number > 0, ", ")),
            _ => write!(f, "{}({})", when(number > 0, ", "), list(exprs)),
        })
    }
}

impl Display for SetOperator {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        f.write_str(match self {
            Self::Union => "UNION",
            Self::Intersect => "INTERSECT",
            Self::Except => "EXCEPT",
        })
    }
}

impl Display for Select {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match &self.distinct {
            Distinct::All => f.write_str("SELECT")?,
            Distinct::Rows => f.write_str("SELECT DISTINCT")?,
            Distinct::On(exprs) => write!(f, "SELECT DISTINCT ON ({})", list(exprs))?,
        }
        write!(f, "{}{}", clause(" ", &self.items, ""), clause(" FROM ", &self.from, ""))?;
        clause(" WHERE ", self.condition.as_slice(), "").fmt(f)?;
        write!(
            f,
            "{}{}",
            clause(
                if self.group_distinct { " GROUP BY DISTINCT " } else { " GROUP BY " },
                &self.group_by,
                ""
            ),
            clause(" HAVING ", self.having.as_slice(), "")
        )?;
        let windows: Vec<String> =
            self.windows.iter().map(|(name, window)| format!("{name} AS {window}")).collect();
        clause(" WINDOW ", &windows, "").fmt(f)
    }
}

impl Display for SelectItem {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Expr { expr, alias, .. } => write!(f, "{expr}{}", clause(" AS ", alias.as_slice(), "")),
            Self::Star { table, .. } => write!(f, "{}*", clause("", table.as_slice(), ".")),
        }
    }
}

impl Display for GroupBy {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        match self {
            Self::Expr(expr) => expr.fmt(f),
            Self::List(exprs) => write!(f, "({})", list(exprs)),
            Self::Rollup(lists) => write!(f, "ROLLUP ({})", Lists { lists, may_be_bare: true }),
            Self::Cube(lists) => write!(f, "CUBE ({})", Lists { lists, may_be_bare: true }),
            Self::Sets(sets) => write!(f, "GROUPING SETS ({})", list(sets)),
        }
    }
}

impl Display for JoinTree {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        self.first.fmt(f)?;
        self.joins.iter().try_for_each(|join| write!(f, " {join}"))
    }
}

impl Display for Join {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let Self { kind, right, condition, using_alias } = self;
        let join = match kind {
            JoinKind::Inner => "JOIN",
            JoinKind::Left => "LEFT JOIN",
            JoinKind::Right => "RIGHT JOIN",
            JoinKind::Full => "FULL JOIN",
        };
        match condition {
            JoinCondition::None if *kind == JoinKind::Inner => write!(f, "CROSS JOIN {right}"),
            JoinCondition::None => write!(f, "{join} {right} ON true"),
            JoinCondition::Natural => write!(f, "NATURAL {join} {right}"),
            JoinCondition::On(on) => write!(f, "{join} {right} ON {on}"),
            JoinCondition::Using(columns) => write!(
                f,
                "{join} {right} USING ({}){}",
                list(columns),
                clause(" AS ", using_alias.as_slice(), "")
            ),
        }
    }
}

impl Display for TableRef {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let (Self::Table { alias, .. }
        | Self::Function { alias, .. }
        | Self::RowsFrom { alias, .. }
        | Self::Subquery { alias, .. }
        | Self::Graph { alias, .. }
        | Self::Nested { alias, .. }) = self;
        match self {
            Self::Table { name, only, .. } => write!(f, "{}{name}", when(*only, "ONLY "))?,
            Self::RowsFrom { calls, with_ordinality, .. } => {
                let calls = calls.iter().map(|(call, columns)| {
                    let columns: Vec<String> =
                        columns.iter().map(|(name, ty)| format!("{name} {ty}")).collect();
                    format!("{call}{}", clause(" AS (", &columns, ")"))
                });
                write!(
                    f,
                    "ROWS FROM ({}){}",
                    list(&calls.collect::<Vec<_>>()),
                    when(*with_ordinality, " WITH ORDINALITY")
                )?
            }
            Self::Function { call, with_ordinality, .. } => {
                write!(f, "{call}{}", when(*with_ordinality, " WITH ORDINALITY"))?
            }
            Self::Subquery { query, is_lateral, .. } => {
                write!(f, "{}({query})", when(*is_lateral, "LATERAL "))?
            }
            Self::Graph { table, .. } => table.fmt(f)?,
            Self::Nested { tree, .. } => write!(f, "({tree})")?,
        }
        clause(" AS ", alias.as_slice(), "").fmt(f)?;
        let Self::Table { sample: Some(sample), .. } = self else { return Ok(()) };
        let seed = clause(" REPEATABLE (", sample.seed.as_slice(), ")");
        write!(f, " TABLESAMPLE {} ({}){seed}", sample.method, list(&sample.args))
    }
}

impl Display for Alias {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        if !self.types.is_empty() {
            let columns: Vec<String> =
                self.columns.iter().zip(&self.types).map(|(name, ty)| format!("{name} {ty}")).collect();
            return write!(f, "{} ({})", self.name, list(&columns));
        }
        write!(f, "{}{}", self.name, clause(" (", &self.columns, ")"))
    }
}

impl Display for LockingClause {
    fn fmt(&self, f: &mut Formatter<'_>) -> Result {
        let strength = match self.strength {
            LockStrength::KeyShare => "KEY SHARE",
            LockStrength::Share => "SHARE",
            LockStrength::NoKeyUpdate => "NO KEY UPDATE",
            LockStrength::Update => "UPDATE",
        };
        let wait = match self.wait {
            LockWait::Wait => "",
            LockWait::SkipLocked => " SKIP LOCKED",
            LockWait::NoWait => " NOWAIT",
        };
        write!(f, "FOR {strength}{}{wait}", clause(" OF ", &self.of, ""))
    }
}
