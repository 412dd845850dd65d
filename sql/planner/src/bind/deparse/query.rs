//! Queries.

use super::layout::{Doc, STEP, text};
use super::term::{Class, Term};
use super::{Printer, unsupported};
use crate::bind::column_name::stored_name;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_types::data_types::{Modifier, Type};
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{
    self, CteBody, Distinct, GroupBy, Ident, Literal, QueryBody, SelectItem, SetOperator,
};

/// An output column and its name.
pub(super) type Output = (Term, String);

/// A printed query. The enclosing one may still name its columns, and type its literals.
pub(super) struct Query {
    with: Doc,
    body: Body,
    /// `ORDER BY`, `LIMIT` and the locking clauses.
    tail: Doc,
    has_clauses: bool,
}

enum Body {
    Select { head: Doc, outputs: Vec<Output>, rest: Doc },
    Values(Vec<Vec<Term>>),
    Set { operator: (SetOperator, bool), sides: Box<[Query; 2]> },
}

impl Query {
    fn of(body: Body) -> Self {
        Self { with: Doc::default(), body, tail: Doc::default(), has_clauses: false }
    }

    pub(super) fn names(&self) -> Vec<String> {
        match &self.body {
            Body::Select { outputs, .. } => outputs.iter().map(|(_, name)| name.clone()).collect(),
            Body::Values(rows) => {
                (1..=rows.first().map_or(0, Vec::len)).map(|number| format!("column{number}")).collect()
            }
            Body::Set { sides, .. } => sides[0].names(),
        }
    }

    /// The expressions that make a column, in all branches.
    fn column(&self, at: usize) -> Vec<&Term> {
        match &self.body {
            Body::Select { outputs, .. } => outputs.get(at).map(|(term, _)| term).into_iter().collect(),
            Body::Values(rows) => rows.iter().filter_map(|row| row.get(at)).collect(),
            Body::Set { sides, .. } => sides.iter().flat_map(|side| side.column(at)).collect(),
        }
    }

    /// Leaves the literals that it selects without a type, for the columns of an `INSERT`.
    pub(super) fn keep_literals(&mut self) {
        if let Body::Select { outputs, .. } = &mut self.body {
            outputs
                .iter_mut()
                .filter(|(term, _)| term.ty == Type::Unknown)
                .for_each(|(term, _)| term.ty = Type::Any);
        }
    }

    /// The operator of a set operation that needs no parentheses for clauses of its own.
    fn set_operator(&self) -> Option<(SetOperator, bool)> {
        if let Body::Set { operator, .. } = self.body {
            (!self.has_clauses).then_some(operator)
        } else {
            None
        }
    }
}

pub(super) fn name_list<'a>(names: impl IntoIterator<Item = &'a Ident>) -> String {
    names.into_iter().map(|name| quote_name(&name.name)).collect::<Vec<_>>().join(", ")
}

/// The output column that a number or a name stands for in `ORDER BY`.
fn position(expr: &ast::Expr, names: &[String]) -> Option<usize> {
    match expr {
        ast::Expr::Literal(Literal::Number(digits), _) => {
            digits.parse::<usize>().ok()?.checked_sub(1).filter(|at| *at < names.len())
        }
        _ => expr.as_name().and_then(|name| names.iter().position(|output| output == name)),
    }
}

impl Printer<'_> {
    pub(super) fn query(&self, query: &ast::Query) -> Result<Query> {
        self.query_with(query, &query.body)
    }

    /// `body` is that of the query, without its parentheses if they enclose no clause.
    fn query_with(&self, query: &ast::Query, body: &QueryBody) -> Result<Query> {
        let from = match body {
            QueryBody::Paren(inner) if !query.has_clauses() => return self.query(inner),
            QueryBody::Paren(inner) if !inner.has_clauses() => return self.query_with(query, &inner.body),
            QueryBody::Paren(_) => return unsupported(),
            QueryBody::Select(select) => &select.from[..],
            _ => &[],
        };
        self.in_level(None, from, || {
            let with = self.with(query.with.as_ref())?;
            let mut printed = Query { with, has_clauses: query.has_clauses(), ..self.body(body)? };
            if !query.order_by.is_empty() {
                let names = printed.names();
                let key = |expr: &ast::Expr| match (&printed.body, position(expr, &names)) {
                    (Body::Select { outputs, .. }, Some(at)) => self.key(outputs[at].0.clone()),
                    (Body::Select { .. }, None) => self.key(self.expr(expr)?),
                    (_, at) => at.map_or_else(unsupported, |at| Ok((at + 1).to_string().into())),
                };
                let order = self.order_by(&query.order_by, key)?;
                printed.tail.push(text![Doc::clause(" ORDER BY ", 1), order]);
            }
            printed.tail.push(self.limit_and_locks(query)?);
            Ok(printed)
        })
    }

    fn limit_and_locks(&self, query: &ast::Query) -> Result<Doc> {
        let count = |expr: &ast::Expr| {
            Ok::<_, trandb_sql_types::error::SqlError>(self.assigned(self.expr(expr)?, Type::Int8)?.doc)
        };
        let mut doc = Doc::default();
        if let Some(offset) = &query.offset {
            doc.push(text![Doc::clause(" OFFSET ", 0), count(offset)?]);
        }
        match &query.limit {
            Some(limit) if query.with_ties => {
                doc.push(text![Doc::clause(" FETCH FIRST ", 0), "(", count(limit)?, ") ROWS WITH TIES"])
            }
            Some(ast::Expr::Literal(Literal::Null, _)) => doc.push(Doc::clause(" LIMIT ALL", 0)),
            Some(limit) => doc.push(text![Doc::clause(" LIMIT ", 0), count(limit)?]),
            None => {}
        }
        for lock in &query.locks {
            for table in self.locked_tables(&lock.of) {
                let of = vec![Ident { is_quoted: quote_name(&table) != table, ..Ident::quoted(table) }];
                doc.push(Doc::clause(&format!(" {}", ast::LockingClause { of, ..lock.clone() }), 0));
            }
        }
        Ok(doc)
    }

    pub(super) fn with(&self, with: Option<&ast::With>) -> Result<Doc> {
        let Some(with) = with else { return Ok(Doc::default()) };
        with.ctes.iter().for_each(|cte| self.declare_cte(&cte.alias, Vec::new()));
        let mut ctes = Vec::new();
        for cte in &with.ctes {
            let mut doc = Doc::from(quote_name(&cte.alias.name.name));
            if !cte.alias.columns.is_empty() {
                doc.push(format!("({})", name_list(&cte.alias.columns)));
            }
            let body = match &cte.body {
                CteBody::Query(query) => {
                    let query = self.query(query)?;
                    self.declare_cte(&cte.alias, query.names());
                    self.query_doc(query, &[], true)?
                }
                CteBody::Dml(dml) => self.change(dml)?,
            };
            let materialized =
                cte.is_materialized.map_or("", |is| if is { "MATERIALIZED " } else { "NOT MATERIALIZED " });
            doc.push(text![
                " AS ",
                materialized,
                "(",
                Doc::line(0),
                body,
                Doc::line(0),
                ")",
                self.search_and_cycle(cte)?
            ]);
            ctes.push(doc);
        }
        let keyword = if with.is_recursive { "WITH RECURSIVE " } else { "WITH " };
        Ok(text![Doc::statement(), keyword, Doc::join(ctes, ", "), Doc::indent(-STEP), Doc::line_or_space()])
    }

    fn search_and_cycle(&self, cte: &ast::Cte) -> Result<Doc> {
        let mut doc = Doc::default();
        if let Some(search) = &cte.search {
            let order = if search.is_breadth_first { "BREADTH" } else { "DEPTH" };
            doc.push(format!(
                " SEARCH {order} FIRST BY {} SET {}",
                name_list(&search.columns),
                quote_name(&search.sequence.name)
            ));
        }
        if let Some(cycle) = &cte.cycle {
            doc.push(format!(" CYCLE {} SET {}", name_list(&cycle.columns), quote_name(&cycle.mark.name)));
            if let Some((mark, default)) = &cycle.values {
                let (values, _) = self.unified(vec![self.expr(mark)?, self.expr(default)?])?;
                doc.push(text![
                    " TO ",
                    Doc::join(values.into_iter().map(|value| self.bare(value)), " DEFAULT ")
                ]);
            }
            doc.push(format!(" USING {}", quote_name(&cycle.path.name)));
        }
        Ok(doc)
    }

    fn body(&self, body: &QueryBody) -> Result<Query> {
        match body {
            QueryBody::Select(select) => self.select(select).map(Query::of),
            QueryBody::Values(rows) => {
                Ok(Query::of(Body::Values(rows.iter().map(|row| self.exprs(row)).collect::<Result<_>>()?)))
            }
            QueryBody::Paren(query) => self.query(query),
            QueryBody::SetOperation { operator, all, left, right } => {
                let side = |side: &QueryBody| match side {
                    QueryBody::Select(select) => self.in_level(None, &select.from, || self.body(side)),
                    _ => self.body(side),
                };
                let mut sides = Box::new([side(left)?, side(right)?]);
                for at in 0..sides[0].names().len() {
                    let terms: Vec<_> =
                        sides.iter().flat_map(|side| side.column(at)).map(Term::stand_in).collect();
                    let ty = self.binder.common_type(&terms, "UNION")?;
                    sides.iter_mut().try_for_each(|side| self.assign_column(side, at, ty))?;
                }
                Ok(Query::of(Body::Set { operator: (*operator, *all), sides }))
            }
        }
    }

    /// Gives a type to the literals that are selected as a column.
    fn assign_column(&self, query: &mut Query, at: usize, ty: Type) -> Result<()> {
        if let Body::Select { outputs, .. } = &mut query.body
            && let Some((term, _)) = outputs.get_mut(at)
        {
            *term = self.assigned(term.clone(), ty)?;
        }
        Ok(())
    }

    pub(super) fn column_types(&self, query: &Query) -> Result<Vec<(Type, Modifier)>> {
        (0..query.names().len())
            .map(|at| Ok(self.unified(query.column(at).into_iter().cloned().collect())?.1))
            .collect()
    }

    pub(super) fn outputs(&self, items: &[SelectItem]) -> Result<Vec<Output>> {
        let output = |item: &SelectItem| match item {
            SelectItem::Expr { expr, alias, .. } => Ok((
                self.expr(expr)?,
                alias.as_ref().map_or_else(|| stored_name(expr), |alias| alias.name.clone()),
            )),
            SelectItem::Star { .. } => unsupported(),
        };
        items.iter().map(output).collect()
    }

    fn select(&self, select: &ast::Select) -> Result<Body> {
        let mut rest = self.from(" FROM ", &select.from)?;
        let outputs = self.outputs(&select.items)?;
        let names: Vec<String> = outputs.iter().map(|(_, name)| name.clone()).collect();
        // A name that the binder did not resolve to an input column is that of an output column.
        let key = |expr: &ast::Expr| match (expr, position(expr, &names)) {
            (ast::Expr::Column(name), _) if self.names.contains_key(&name.span().start) => {
                self.key(self.expr(expr)?)
            }
            (_, Some(at)) => self.key(outputs[at].0.clone()),
            _ => self.key(self.expr(expr)?),
        };
        let head = match &select.distinct {
            Distinct::All => "SELECT".into(),
            Distinct::Rows => "SELECT DISTINCT".into(),
            Distinct::On(exprs) => text!["SELECT DISTINCT ON (", keys(exprs, &key)?, ")"],
        };

        rest.push(self.where_clause(select.condition.as_ref())?);
        if !select.group_by.is_empty() {
            let is_plain =
                select.group_by.iter().all(|group| matches!(group, GroupBy::Expr(_) | GroupBy::List(_)));
            let groups = select.group_by.iter().map(|group| match group {
                GroupBy::List(exprs) if is_plain && !exprs.is_empty() => keys(exprs, &key),
                _ => grouping_set(group, false, &key),
            });
            let keyword = if select.group_distinct { " GROUP BY DISTINCT " } else { " GROUP BY " };
            rest.push(text![Doc::clause(keyword, 1), Doc::join(groups.collect::<Result<Vec<_>>>()?, ", ")]);
        }
        if let Some(having) = &select.having {
            rest.push(text![Doc::clause(" HAVING ", 0), self.bare(self.condition(having)?)]);
        }
        if !select.windows.is_empty() {
            let windows = select
                .windows
                .iter()
                .map(|(name, window)| Ok(text![quote_name(&name.name), " AS ", self.window(window)?]));
            rest.push(text![
                Doc::clause(" WINDOW ", 1),
                Doc::join(windows.collect::<Result<Vec<_>>>()?, ", ")
            ]);
        }
        Ok(Body::Select { head, outputs, rest })
    }

    pub(super) fn where_clause(&self, condition: Option<&ast::Expr>) -> Result<Doc> {
        condition.map_or_else(
            || Ok(Doc::default()),
            |condition| Ok(text![Doc::clause(" WHERE ", 1), self.bare(self.condition(condition)?)]),
        )
    }

    /// `names` replace those of the first columns. `shows_names` is false where no one can refer to them.
    pub(super) fn output_list(
        &self,
        outputs: Vec<Output>,
        names: &[String],
        shows_names: bool,
    ) -> Result<Doc> {
        let item = |(at, (term, name)): (usize, Output)| {
            let name = names.get(at).unwrap_or(&name);
            let is_implied = match term.class {
                Class::Column => term.column.as_ref() == Some(name),
                _ => !shows_names && name == "?column?",
            };
            Ok(text![
                self.in_list(self.settled(term)?),
                if is_implied { String::new() } else { format!(" AS {}", quote_name(name)) }
            ])
        };
        let items = outputs.into_iter().enumerate().map(item).collect::<Result<Vec<_>>>()?;
        Ok(text![if items.is_empty() { "" } else { " " }, Doc::items(items, true)])
    }

    pub(super) fn values(&self, rows: Vec<Vec<Term>>) -> Doc {
        let row = |row: Vec<Term>| {
            text!["(", Doc::join(row.into_iter().map(|term| self.in_list(self.without_cast(term))), ","), ")"]
        };
        text!["VALUES ", Doc::join(rows.into_iter().map(row), ", ")]
    }

    pub(super) fn query_doc(&self, query: Query, names: &[String], shows_names: bool) -> Result<Doc> {
        let types = if let Body::Values(_) = query.body { self.column_types(&query)? } else { Vec::new() };
        let own_names = query.names();
        let body = match query.body {
            Body::Select { head, outputs, rest } => {
                text![Doc::statement(), head, self.output_list(outputs, names, shows_names)?, rest]
            }
            // `VALUES` cannot name its columns.
            Body::Values(_) if !own_names.starts_with(names) => return unsupported(),
            Body::Values(rows) => {
                let row = |row: Vec<Term>| {
                    row.into_iter().zip(&types).map(|(term, (ty, _))| self.assigned(term, *ty)).collect()
                };
                text![Doc::statement(), self.values(rows.into_iter().map(row).collect::<Result<_>>()?)]
            }
            Body::Set { operator, sides } => self.set_operation(operator, *sides, names, shows_names)?,
        };
        Ok(text![query.with, body, query.tail].query())
    }

    fn set_operation(
        &self,
        (operator, all): (SetOperator, bool),
        [left, right]: [Query; 2],
        names: &[String],
        shows_names: bool,
    ) -> Result<Doc> {
        let side = |side: Query, shows_names: bool| -> Result<Doc> {
            let has_clauses = side.has_clauses;
            let doc = self.query_doc(side, names, shows_names)?;
            Ok(if has_clauses { text!["(", doc, ")"] } else { doc })
        };
        let indented = |doc: Doc| {
            text!["(", Doc::indent(STEP), Doc::line(0), doc, Doc::indent(-STEP), Doc::line(0), ")"]
        };
        let left = match left.set_operator().is_some_and(|own| own != (operator, all)) {
            true => text![indented(side(left, shows_names)?), " "],
            false => text![side(left, shows_names)?, Doc::line_or_space()],
        };
        let right = if right.set_operator().is_some() {
            indented(side(right, false)?)
        } else {
            text![Doc::line(0), side(right, false)?]
        };
        Ok(text![left, format!("{operator} {}", if all { "ALL " } else { "" }), right])
    }
}

type Key<'a> = &'a dyn Fn(&ast::Expr) -> Result<Doc>;

fn keys(exprs: &[ast::Expr], key: Key<'_>) -> Result<Doc> {
    Ok(Doc::join(exprs.iter().map(key).collect::<Result<Vec<_>>>()?, ", "))
}

/// Within `GROUPING SETS`, even a single key has parentheses.
fn grouping_set(group: &GroupBy, is_nested: bool, key: Key<'_>) -> Result<Doc> {
    let set = |exprs: &[ast::Expr], is_nested: bool| -> Result<Doc> {
        Ok(if exprs.len() == 1 && !is_nested {
            keys(exprs, key)?
        } else {
            text!["(", keys(exprs, key)?, ")"]
        })
    };
    let (keyword, parts): (_, Result<Vec<Doc>>) = match group {
        GroupBy::Expr(expr) => return set(std::slice::from_ref(expr), is_nested),
        GroupBy::List(exprs) => return set(exprs, is_nested),
        GroupBy::Rollup(lists) => ("ROLLUP(", lists.iter().map(|exprs| set(exprs, false)).collect()),
        GroupBy::Cube(lists) => ("CUBE(", lists.iter().map(|exprs| set(exprs, false)).collect()),
        GroupBy::Sets(sets) => {
            ("GROUPING SETS (", sets.iter().map(|inner| grouping_set(inner, true, key)).collect())
        }
    };
    Ok(text![keyword, Doc::join(parts?, ", "), ")"])
}
