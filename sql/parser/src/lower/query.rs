//! Queries.

use super::{Lowering, above};
use crate::ast::{
    Alias, Cte, CteBody, Cycle, Distinct, Expr, GroupBy, Ident, Literal, LockStrength, LockWait,
    LockingClause, Query, QueryBody, Search, Select, SelectItem, SetOperator, Span, With,
};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use crate::literal::{is_interval_unit, is_plain_number};
use crate::precedence::Dialect;
use crate::token::{Token, significant};
use squawk_parser::SyntaxKind::*;
use std::collections::BTreeSet;

/// Whether a node is a query, in any number of parentheses.
pub(super) fn is_query(node: Node<'_>) -> bool {
    let inner = node.descendants().find(|part| part.kind() != PAREN_EXPR);
    inner.is_some_and(|inner| {
        matches!(inner.kind(), SELECT | SELECT_INTO | PAREN_SELECT | COMPOUND_SELECT | VALUES | TABLE)
    })
}

/// Returns the first operand of a chain of set operations.
fn leftmost(node: Node<'_>) -> Option<Node<'_>> {
    node.descendants().find(|part| part.kind() != COMPOUND_SELECT)
}

pub(super) fn into_clause(query: Node<'_>) -> Option<Node<'_>> {
    leftmost(query)?.child(INTO_CLAUSE)
}

/// Returns the unqualified names of the relations that a query reads.
pub(super) fn references(query: Node<'_>) -> Vec<String> {
    let relations =
        query.descendants().filter(|inner| inner.kind() == RELATION_NAME_REF && inner.tokens().count() == 1);
    let names = relations.filter_map(|relation| crate::literal::name(relation.text(), None).ok());
    names.map(|name| crate::truncated(&name).to_owned()).collect()
}

/// Whether a clause belongs to a whole query and not to its body.
fn is_outer_clause(node: Node<'_>) -> bool {
    matches!(
        node.kind(),
        WITH_CLAUSE | ORDER_BY_CLAUSE | LIMIT_CLAUSE | FETCH_CLAUSE | OFFSET_CLAUSE | LOCKING_CLAUSE
    )
}

/// The clauses around a query in parentheses belong to that query: `(SELECT … LIMIT 2) ORDER BY a` sorts first.
fn merge_parenthesized(query: &mut Query, node: Node<'_>) -> Result<()> {
    while query.has_clauses()
        && let QueryBody::Paren(inner) = &mut query.body
    {
        let inner = std::mem::replace(&mut **inner, QueryBody::Values(Vec::new()).into());
        let clauses = [
            ("WITH", query.with.is_some() && inner.with.is_some()),
            ("ORDER BY", !query.order_by.is_empty() && !inner.order_by.is_empty()),
            ("OFFSET", query.offset.is_some() && inner.offset.is_some()),
            ("LIMIT", query.limit.is_some() && inner.limit.is_some()),
        ];
        if let Some((clause, _)) = clauses.into_iter().find(|(_, is_repeated)| *is_repeated) {
            return Err(ParseError::syntax(format!("multiple {clause} clauses not allowed"), node.offset()));
        }
        query.with = query.with.take().or(inner.with);
        query.body = inner.body;
        query.order_by.extend(inner.order_by);
        query.limit = query.limit.take().or(inner.limit);
        query.with_ties |= inner.with_ties;
        query.offset = query.offset.take().or(inner.offset);
        query.locks.splice(..0, inner.locks);
    }
    Ok(())
}

impl Lowering<'_> {
    pub(crate) fn whole_query(&mut self, node: Node<'_>) -> Result<Query> {
        self.query(node).map(|query| *query)
    }

    pub(super) fn query(&mut self, node: Node<'_>) -> Result<Box<Query>> {
        match into_clause(node) {
            Some(into) => Err(ParseError::syntax("SELECT ... INTO is not allowed here", into.offset())),
            None => self.query_without_into(node),
        }
    }

    pub(super) fn query_without_into(&mut self, node: Node<'_>) -> Result<Box<Query>> {
        let query = self.measured(|this| {
            // The grammar puts the `WITH` of a set operation into its first operand.
            let with = leftmost(node).and_then(|first| first.child(WITH_CLAUSE));
            let with = with.map(|with| this.with(with)).transpose()?;
            let mut query = Box::new(Query { with, ..this.body(node)?.into() });
            this.tail(node, &mut query)?;
            if this.is_strict() || query.with_ties && query.order_by.is_empty() {
                merge_parenthesized(&mut query, node)?;
            }
            if query.with_ties && query.order_by.is_empty() {
                let message = "WITH TIES cannot be specified without ORDER BY clause";
                return Err(ParseError::syntax(message, node.child(FETCH_CLAUSE).unwrap_or(node).offset()));
            }
            Ok(query)
        })?;
        Ok(self.child(query))
    }

    fn body(&mut self, node: Node<'_>) -> Result<QueryBody> {
        let mut parts = node.nodes().filter(|part| !is_outer_clause(*part));
        Ok(match node.kind() {
            SELECT | SELECT_INTO => QueryBody::Select(self.select(node)?),
            VALUES => {
                let rows = node.required(parts.next())?.nodes();
                QueryBody::Values(rows.map(|row| self.exprs(row)).collect::<Result<_>>()?)
            }
            TABLE => {
                let table = node.required(parts.next())?;
                Query::of_relation(self.relation_name(table)?, &[], table.has(ONLY_KW)).body
            }
            PAREN_SELECT | PAREN_EXPR => QueryBody::Paren(self.query(node.required(parts.next())?)?),
            COMPOUND_SELECT => self.set_operations(node)?,
            _ => return Err(node.syntax_error()),
        })
    }

    fn set_operations(&mut self, node: Node<'_>) -> Result<QueryBody> {
        let (mut first, mut steps) = (node, Vec::new());
        while first.kind() == COMPOUND_SELECT {
            let mut parts = first.nodes();
            let mut next = || node.required(parts.next());
            first = next()?;
            steps.push((next()?, next()?));
        }
        let operands = steps.iter().map(|&(_, right)| right).chain([first]);
        let inner = std::iter::successors(node.nodes().next(), |left| left.nodes().next()).take(steps.len());
        for operand in operands.chain(inner) {
            let is_first = operand.offset() == first.offset();
            let is_misplaced = |part: &Node<'_>| match part.kind() {
                WITH_CLAUSE | INTO_CLAUSE => !is_first,
                _ => is_outer_clause(*part),
            };
            if let Some(clause) = operand.nodes().find(is_misplaced) {
                return Err(clause.syntax_error());
            }
        }

        let (mut left, mut height) = self.measured(|this| this.body(first))?;
        for (operation, right) in steps.into_iter().rev() {
            let operator = match operation.kind() {
                UNION => SetOperator::Union,
                INTERSECT => SetOperator::Intersect,
                _ => SetOperator::Except,
            };
            let (right, right_height) = self.measured(|this| this.body(right))?;
            height = above(height.max(right_height))?;
            left = QueryBody::SetOperation {
                operator,
                all: operation.has(ALL),
                left: Box::new(left),
                right: Box::new(right),
            };
        }
        Ok(self.child((left, height)))
    }

    fn tail(&mut self, node: Node<'_>, query: &mut Query) -> Result<()> {
        let (mut has_limit, mut is_ordered) = (false, false);
        for clause in node.nodes() {
            match clause.kind() {
                ORDER_BY_CLAUSE if is_ordered => return Err(clause.syntax_error()),
                ORDER_BY_CLAUSE => query.order_by = self.order_by(clause)?,
                LIMIT_CLAUSE | FETCH_CLAUSE if has_limit => {
                    return Err(ParseError::syntax("multiple LIMIT clauses not allowed", clause.offset()));
                }
                LIMIT_CLAUSE if clause.has(ALL) => {}
                LIMIT_CLAUSE => query.limit = Some(self.inner_expr(clause)?),
                FETCH_CLAUSE => {
                    query.with_ties = clause.has(WITH_TIES);
                    let count = clause.nodes().find(|part| !matches!(part.kind(), FETCH_ONLY | WITH_TIES));
                    let one = Expr::Literal(Literal::Number("1".to_owned()), Span::default());
                    query.limit = Some(count.map_or(Ok(one), |count| self.expr(count))?);
                }
                OFFSET_CLAUSE => super::set_once(&mut query.offset, self.inner_expr(clause)?, clause)?,
                LOCKING_CLAUSE => self.locking_clause(clause, &mut query.locks)?,
                _ => continue,
            }
            is_ordered = true;
            has_limit |= matches!(clause.kind(), LIMIT_CLAUSE | FETCH_CLAUSE);
        }
        Ok(())
    }

    fn locking_clause(&mut self, node: Node<'_>, locks: &mut Vec<LockingClause>) -> Result<()> {
        let mut lock = LockingClause { strength: LockStrength::Update, of: Vec::new(), wait: LockWait::Wait };
        for part in node.nodes() {
            match part.kind() {
                FOR_UPDATE => {}
                FOR_NO_KEY_UPDATE => lock.strength = LockStrength::NoKeyUpdate,
                FOR_SHARE => lock.strength = LockStrength::Share,
                FOR_KEY_SHARE => lock.strength = LockStrength::KeyShare,
                LOCKING_OF => lock.of = self.idents(part)?,
                NOWAIT => lock.wait = LockWait::NoWait,
                SKIP_LOCKED => lock.wait = LockWait::SkipLocked,
                _ => return Err(part.unsupported()),
            }
        }
        // Stored views may have a clause twice, which stands for the weaker form of its strength.
        let names = |lock: &LockingClause| lock.of.iter().map(|table| table.name.clone()).collect::<Vec<_>>();
        let is_same =
            |other: &&mut LockingClause| other.strength == lock.strength && names(other) == names(&lock);
        match locks.iter_mut().filter(|_| self.dialect == Dialect::Stored).find(is_same) {
            Some(first) => {
                first.wait = first.wait.max(lock.wait);
                first.strength = match lock.strength {
                    LockStrength::Update | LockStrength::NoKeyUpdate => LockStrength::NoKeyUpdate,
                    LockStrength::Share | LockStrength::KeyShare => LockStrength::KeyShare,
                };
            }
            None => locks.push(lock),
        }
        Ok(())
    }

    pub(super) fn with(&mut self, node: Node<'_>) -> Result<With> {
        let is_recursive = node.has(RECURSIVE_KW);
        let ctes: Vec<Cte> = node.nodes().map(|cte| self.cte(cte, is_recursive)).collect::<Result<_>>()?;
        let mut seen = BTreeSet::new();
        if let Some(name) =
            ctes.iter().map(|cte| &cte.alias.name).find(|name| !seen.insert(name.name.clone()))
            && self.is_strict()
        {
            let message = format!("WITH query name \"{}\" specified more than once", name.name);
            return Err(ParseError::new("42712", message, name.span.range().start));
        }
        Ok(With { is_recursive, ctes })
    }

    fn cte(&mut self, node: Node<'_>, is_recursive: bool) -> Result<Cte> {
        let mut parts = node.nodes();
        let name = self.ident(node.required(parts.next())?)?;
        let mut alias = Alias { span: name.span, name, columns: Vec::new(), types: Vec::new() };
        let (mut search, mut cycle) = (None, None);
        let (mut is_materialized, mut body) = (None, None);
        for part in parts {
            match part.kind() {
                COLUMN_LIST => alias.columns = self.idents(part)?,
                MATERIALIZED | NOT_MATERIALIZED => is_materialized = Some(part.kind() == MATERIALIZED),
                INSERT | UPDATE | DELETE | MERGE => {
                    let dml = self.measured(|this| this.dml(part))?;
                    body = Some(CteBody::Dml(Box::new(self.child(dml))));
                }
                _ if is_query(part) => {
                    body = Some(CteBody::Query(self.query(part)?));
                }
                SEARCH_CLAUSE => search = Some(self.search(part)?),
                CYCLE_CLAUSE => cycle = Some(Box::new(self.cycle(part)?)),
                _ => return Err(super::unsupported_in("WITH", part)),
            }
        }
        let references = if is_recursive { references(node) } else { Vec::new() };
        let is_self_referencing = matches!(body, Some(CteBody::Query(_)))
            && references.iter().any(|name| name == crate::truncated(&alias.name.name));
        Ok(Cte {
            alias,
            references,
            is_materialized,
            is_self_referencing,
            body: node.required(body)?,
            search,
            cycle,
        })
    }

    fn search(&mut self, node: Node<'_>) -> Result<Search> {
        let [order, columns, sequence] = node.exactly()?;
        Ok(Search {
            is_breadth_first: order.kind() == BREADTH_FIRST,
            columns: self.idents(columns)?,
            sequence: self.inner_ident(sequence)?,
        })
    }

    fn cycle(&mut self, node: Node<'_>) -> Result<Cycle> {
        let [columns, mark, path] = node.exactly()?;
        let values = self.optional(mark, CYCLE_COLUMN_TO, |this, values| {
            let [value, default] = values.exactly()?;
            Ok((this.expr(value)?, this.inner_expr(default)?))
        })?;
        Ok(Cycle {
            columns: self.idents(columns)?,
            mark: self.ident(mark.first()?)?,
            values,
            path: self.inner_ident(path)?,
        })
    }

    fn select(&mut self, node: Node<'_>) -> Result<Box<Select>> {
        let mut select = Box::<Select>::default();
        let head = node
            .child(SELECT_CLAUSE)
            .filter(|head| head.has(SELECT_KW))
            .ok_or_else(|| node.syntax_error())?;
        // The grammar also takes `FROM` before `SELECT`.
        if let Some(second) = node.nodes().filter(|part| part.kind() == FROM_CLAUSE).nth(1) {
            return Err(second.syntax_error());
        }
        for part in head.nodes().chain(node.nodes()) {
            match part.kind() {
                SELECT_CLAUSE | INTO_CLAUSE | ALL => {}
                _ if is_outer_clause(part) => {}
                DISTINCT_CLAUSE => {
                    select.distinct = match part.child(DISTINCT_ON) {
                        Some(on) if on.nodes().next().is_none() => return Err(on.syntax_error_after()),
                        Some(on) => Distinct::On(self.exprs(on)?),
                        None => Distinct::Rows,
                    };
                    part.required(head.child(TARGET_LIST))?;
                }
                TARGET_LIST => select.items = self.select_list(part)?,
                FROM_CLAUSE => select.from = self.from(part)?,
                WHERE_CLAUSE => select.condition = Some(self.inner_expr(part)?),
                GROUP_BY_CLAUSE => {
                    select.group_distinct = part.has(DISTINCT);
                    for list in part.nodes().filter(|list| !matches!(list.kind(), ALL | DISTINCT)) {
                        if list.kind() != GROUP_BY_LIST {
                            return Err(super::unsupported_in("GROUP BY", list));
                        }
                        select.group_by =
                            list.nodes().map(|item| self.group_by(item)).collect::<Result<_>>()?;
                    }
                    if select.group_by.is_empty() {
                        return Err(part.unsupported());
                    }
                }
                HAVING_CLAUSE => select.having = Some(self.inner_expr(part)?),
                WINDOW_CLAUSE => {
                    for window in part.nodes() {
                        let name = self.ident(window.required(window.child(WINDOW))?)?;
                        select.windows.push((name, self.window(window.child(WINDOW_SPEC))?));
                    }
                }
                _ => return Err(part.syntax_error()),
            }
        }
        Ok(select)
    }

    pub(super) fn select_list(&mut self, list: Node<'_>) -> Result<Vec<SelectItem>> {
        list.nodes().map(|target| self.select_item(target)).collect()
    }

    fn select_item(&mut self, target: Node<'_>) -> Result<SelectItem> {
        let mut parts = target.children();
        let value = target.required(parts.next())?;
        let alias = parts.next().map(|alias| self.ident(alias.single()?)).transpose()?;
        if alias.is_some() && self.is_strict() {
            refuse_unit_as_alias(target)?;
            // After an operator, PostgreSQL expects a collation.
            if matches!(value.kind(), BIN_EXPR | PREFIX_EXPR)
                && target.nodes().last().is_some_and(|label| label.starts_with(COLLATE_KW))
            {
                return Err(target.syntax_error_after());
            }
        }
        if value.kind() == STAR {
            return if alias.is_some() {
                Err(value.syntax_error_after())
            } else {
                Ok(SelectItem::Star { table: None, span: value.span() })
            };
        }
        Ok(match (self.expr(value)?, alias) {
            // PostgreSQL ignores an alias here.
            (Expr::WholeRow(table), _) => SelectItem::Star { table: Some(table), span: value.span() },
            (expr, None) if self.dialect == Dialect::Stored => {
                SelectItem::Expr { expr, alias: stored_column_name(value), span: value.span() }
            }
            (expr, alias) => SelectItem::Expr { expr, alias, span: value.span() },
        })
    }

    fn group_by(&mut self, node: Node<'_>) -> Result<GroupBy> {
        let item = self.measured(|this| {
            let mut lists = || node.nodes().map(|item| this.grouping_list(item)).collect::<Result<_>>();
            Ok(match node.kind() {
                GROUPING_ROLLUP => GroupBy::Rollup(lists()?),
                GROUPING_CUBE => GroupBy::Cube(lists()?),
                GROUPING_SETS => {
                    GroupBy::Sets(node.nodes().map(|item| this.group_by(item)).collect::<Result<_>>()?)
                }
                _ => match node.single()? {
                    list if list.kind() == TUPLE_EXPR && !list.has(ROW_KW) => {
                        GroupBy::List(this.exprs(list)?)
                    }
                    expr => GroupBy::Expr(this.expr(expr)?),
                },
            })
        })?;
        Ok(self.child(item))
    }

    fn grouping_list(&mut self, node: Node<'_>) -> Result<Vec<Expr>> {
        if node.kind() == TUPLE_EXPR && !node.has(ROW_KW) {
            self.exprs(node)
        } else {
            Ok(vec![self.expr(node)?])
        }
    }
}

/// PostgreSQL reads `INTERVAL '7' DAYS` as seven seconds with the alias `days`. Other systems read seven days.
fn refuse_unit_as_alias(target: Node<'_>) -> Result<()> {
    let Some(unit) = target.tokens().last().filter(|last| is_interval_unit(last.text())) else {
        return Ok(());
    };
    let tokens: Vec<Token<'_>> = significant(target.text()).collect();
    match &tokens[..] {
        [.., keyword, value, _]
            if keyword.is_any(&["interval"])
                && let Some(number) = value.string().filter(|text| is_plain_number(text)) =>
        {
            let word = unit.text().to_lowercase();
            let message = format!("write INTERVAL '{number} {word}' for the unit, or AS {word} for an alias");
            Err(ParseError::syntax(message, unit.offset()))
        }
        _ => Ok(()),
    }
}

/// A stored view may refer to the columns of its subqueries by names that are not PostgreSQL's. The printer never writes these calls in
/// capitals.
fn stored_column_name(value: Node<'_>) -> Option<Ident> {
    let names = [("SUBSTR(", "substring"), ("TRIM(", "btrim"), ("OVERLAY(", "?column?")];
    let (_, name) =
        names.into_iter().find(|(start, _)| value.kind() == CALL_EXPR && value.text().starts_with(start))?;
    Some(Ident::quoted(name))
}
