//! `FROM`, and the names of its items.
//!
//! No two items of a query and of its enclosing queries are shown with the same name: a later one gets a suffix, as in `t_1`.

use super::layout::{Doc, HALF_STEP, text};
use super::{Printer, unsupported};
use crate::bind::table_functions::as_table;
use crate::bind::{Field, Stored};
use trandb_sql_catalog::definitions::{Name, Table};
use trandb_sql_expr::functions::names::relation_name;
use trandb_sql_expr::functions::text::quote_name;
use trandb_sql_types::data_types::Type;
use trandb_sql_types::error::Result;
use trandb_sql_types::parse::ast::{
    self, Alias, Call, Ident, JoinCondition, JoinKind, JoinTree, QualifiedName, TableRef, TypeName,
};

/// An item of `FROM`.
#[derive(Debug)]
struct Item {
    written: String,
    shown: String,
    is_relation: bool,
}

/// The names that one query defines.
#[derive(Debug, Default)]
pub(super) struct Level {
    items: Vec<Item>,
    /// How many of the items can be referred to from the part that is being printed.
    visible: usize,
    /// How many of them have been printed.
    printed: usize,
    /// The name and columns of each CTE.
    ctes: Vec<(String, Vec<String>)>,
    /// For the table of a policy: its columns as the condition names them, and as they are shown.
    policy_columns: Option<Vec<(String, String)>>,
    /// Counts the references to its columns.
    pub(super) uses: usize,
}

impl Level {
    pub(super) fn of_policy(table: &Table, alias: Option<&Alias>) -> Self {
        let written = alias.map_or(&table.name, |alias| &alias.name.name).clone();
        let columns = alias.iter().flat_map(|alias| &alias.columns).zip(table.visible_columns());
        Self {
            items: vec![Item { written, shown: table.name.clone(), is_relation: true }],
            visible: 1,
            policy_columns: Some(
                columns.map(|(written, column)| (written.name.clone(), column.name.clone())).collect(),
            ),
            ..Self::default()
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }
}

/// A call in `FROM`, and its column definition list.
type Source<'a> = (&'a Call, &'a [(Ident, TypeName)]);

/// Adds the names of a join's items, in the order in which they are printed.
fn declare<'a>(tree: &'a JoinTree, names: &mut Vec<(&'a str, bool)>) {
    let joined = tree.joins.iter().map(|join| (&join.right, join.using_alias.as_ref()));
    for (item, using_alias) in [(&tree.first, None)].into_iter().chain(joined) {
        let (alias, name) = match item {
            TableRef::Table { name, alias, .. } => (alias, Some(name.name())),
            TableRef::Function { call, alias, .. } => (alias, Some(call.name.name())),
            TableRef::RowsFrom { calls, alias, .. } => {
                (alias, calls.first().map(|(call, _)| call.name.name()))
            }
            TableRef::Subquery { alias, .. } | TableRef::Graph { alias, .. } => {
                (alias, Some("unnamed_subquery"))
            }
            TableRef::Nested { tree, alias } => {
                declare(tree, names);
                (alias, None)
            }
        };
        let is_relation = matches!(item, TableRef::Table { .. } | TableRef::Subquery { .. });
        names.extend(alias.as_ref().map(|alias| &*alias.name.name).or(name).map(|name| (name, is_relation)));
        names.extend(using_alias.map(|alias| (&*alias.name, false)));
    }
}

/// Replaces the names of the first columns by those of an alias.
fn renamed(mut columns: Vec<String>, alias: Option<&Alias>) -> Vec<String> {
    let names = alias.map_or(&[][..], |alias| &alias.columns);
    columns.splice(..names.len().min(columns.len()), names.iter().map(|name| name.name.clone()));
    columns
}

fn column_list(columns: &[String]) -> String {
    format!("({})", columns.iter().map(|name| quote_name(name)).collect::<Vec<_>>().join(", "))
}

impl Printer<'_> {
    /// Prints a query or a statement. `target` is the name of the table that it changes.
    pub(super) fn in_level<T>(
        &self,
        target: Option<&str>,
        from: &[JoinTree],
        print: impl FnOnce() -> Result<T>,
    ) -> Result<T> {
        let mut names = Vec::from_iter(target.map(|name| (name, true)));
        from.iter().for_each(|tree| declare(tree, &mut names));
        let mut level = Level::default();
        for (written, is_relation) in names {
            let levels = self.levels.borrow();
            let is_free = |name: &String| {
                levels.iter().chain([&level]).flat_map(|level| &level.items).all(|item| item.shown != *name)
            };
            let stem = &written[..written.floor_char_boundary(55)];
            let shown = [written.to_owned()]
                .into_iter()
                .chain((1..).map(|number| format!("{stem}_{number}")))
                .find(is_free);
            level.items.push(Item {
                written: written.to_owned(),
                shown: shown.unwrap_or_default(),
                is_relation,
            });
        }
        self.levels.borrow_mut().push(level);
        let printed = print();
        self.levels.borrow_mut().pop();
        printed
    }

    fn edit_level<T>(&self, edit: impl FnOnce(&mut Level) -> T) -> T {
        edit(self.levels.borrow_mut().last_mut().expect("a query has a level"))
    }

    /// Returns the shown name of the next item, which can then be referred to.
    pub(super) fn next_item(&self) -> String {
        self.edit_level(|level| {
            level.printed += 1;
            level.visible = level.printed;
            level.items[level.printed - 1].shown.clone()
        })
    }

    /// Prints a part that cannot refer to the items of the present query.
    pub(super) fn apart<T>(&self, print: impl FnOnce() -> T) -> T {
        let visible = self.edit_level(|level| std::mem::take(&mut level.visible));
        let printed = print();
        self.edit_level(|level| level.visible = visible);
        printed
    }

    pub(super) fn declare_cte(&self, alias: &Alias, columns: Vec<String>) {
        self.edit_level(|level| level.ctes.push((alias.name.name.clone(), renamed(columns, Some(alias)))));
    }

    /// Returns the level and the shown name of the item that a name refers to. No name stands for the nearest relation.
    fn find_item(&self, table: Option<&str>) -> Option<(usize, String)> {
        let is_meant = |item: &&Item| table.map_or(item.is_relation, |table| item.written == table);
        self.levels.borrow_mut().iter_mut().enumerate().rev().find_map(|(number, level)| {
            let shown = level.items[..level.visible].iter().rfind(is_meant)?.shown.clone();
            level.uses += 1;
            Some((number, shown))
        })
    }

    pub(super) fn shown_table(&self, table: &str) -> String {
        self.find_item(Some(table)).map_or_else(|| table.to_owned(), |(_, shown)| shown)
    }

    /// Returns a reference to a column, and the name that it has there.
    pub(super) fn column(&self, table: Option<&str>, name: &str, is_system: bool) -> (String, String) {
        let found = if table.is_some() || is_system { self.find_item(table) } else { None };
        let levels = self.levels.borrow();
        let (table, name) = match found {
            Some((number, shown)) if let Some(columns) = &levels[number].policy_columns => {
                let name =
                    columns.iter().find(|(written, _)| written == name).map_or(name, |(_, shown)| shown);
                ((levels.len() > 1).then_some(shown), name)
            }
            Some((_, shown)) => (Some(shown), name),
            None if matches!(self.kind, Stored::OfRow(_) | Stored::Generated(..)) => (None, name),
            None => (table.map(str::to_owned), name),
        };
        (table.map(|table| quote_name(&table) + ".").unwrap_or_default() + &quote_name(name), name.to_owned())
    }

    /// The items that a locking clause applies to.
    pub(super) fn locked_tables(&self, of: &[Ident]) -> Vec<String> {
        let is_locked = |item: &&Item| {
            if of.is_empty() { item.is_relation } else { of.iter().any(|name| name.name == item.written) }
        };
        self.edit_level(|level| level.items.iter().filter(is_locked).map(|item| item.shown.clone()).collect())
    }

    pub(super) fn from(&self, keyword: &str, from: &[JoinTree]) -> Result<Doc> {
        let items = from.iter().map(|tree| Ok(self.joined(tree)?.0)).collect::<Result<Vec<_>>>()?;
        Ok(if items.is_empty() {
            Doc::default()
        } else {
            text![Doc::clause(keyword, 2), Doc::items(items, false)]
        })
    }

    /// Also returns the names of its columns.
    fn joined(&self, tree: &JoinTree) -> Result<(Doc, Vec<String>)> {
        let (mut doc, mut columns) = self.item(&tree.first)?;
        for join in &tree.joins {
            let (mut right, others) = self.item(&join.right)?;
            if self.is_pretty && matches!(join.right, TableRef::Nested { alias: None, .. }) {
                right = text!["(", right, ")"];
            }
            let using: Vec<String> = match &join.condition {
                JoinCondition::Using(names) => names.iter().map(|name| name.name.clone()).collect(),
                JoinCondition::Natural => {
                    columns.iter().filter(|name| others.contains(name)).cloned().collect()
                }
                _ => Vec::new(),
            };
            let (keyword, condition) = match (join.kind, &join.condition) {
                (_, JoinCondition::On(on)) => {
                    (" JOIN ", text![" ON ", self.grouped(self.bare(self.condition(on)?))])
                }
                _ if !using.is_empty() => (" JOIN ", format!(" USING {}", column_list(&using)).into()),
                (JoinKind::Inner, _) => (" CROSS JOIN ", Doc::default()),
                _ => (" JOIN ", " ON TRUE".into()),
            };
            let side = match join.kind {
                JoinKind::Inner => "",
                JoinKind::Left => " LEFT",
                JoinKind::Right => " RIGHT",
                JoinKind::Full => " FULL",
            };
            let alias = join.using_alias.as_ref().map(|_| format!(" AS {}", quote_name(&self.next_item())));
            doc = self.grouped(text![
                doc,
                Doc::clause(&format!("{side}{keyword}"), HALF_STEP),
                right,
                condition,
                alias.unwrap_or_default()
            ]);
            let rest: Vec<String> =
                columns.into_iter().chain(others).filter(|name| !using.contains(name)).collect();
            columns = [using, rest].concat();
        }
        Ok((doc, columns))
    }

    /// The name of the next item, with its columns if the alias renames any.
    fn alias(&self, alias: Option<&Alias>, columns: &[String]) -> String {
        let has_columns = alias.is_some_and(|alias| !alias.columns.is_empty());
        format!(
            " {}{}",
            quote_name(&self.next_item()),
            if has_columns { column_list(columns) } else { String::new() }
        )
    }

    fn item(&self, item: &TableRef) -> Result<(Doc, Vec<String>)> {
        match item {
            TableRef::Table { name, alias, only, sample } => {
                let (shown, columns) = self.relation(name)?;
                let columns = renamed(columns, alias.as_ref());
                let own = self.alias(alias.as_ref(), &columns);
                let is_named = alias.is_some() || own[1..] != quote_name(name.name());
                let mut doc = text![
                    if *only { "ONLY " } else { "" },
                    shown,
                    if is_named { own } else { String::new() }
                ];
                if let Some(sample) = sample {
                    let number = |expr: &ast::Expr| {
                        Ok::<_, trandb_sql_types::error::SqlError>(
                            self.assigned(self.expr(expr)?, Type::Float4)?.doc,
                        )
                    };
                    let args = sample.args.iter().map(number).collect::<Result<Vec<_>>>()?;
                    doc.push(text![
                        format!(" TABLESAMPLE {} (", quote_name(&sample.method.name)),
                        Doc::join(args, ", "),
                        ")"
                    ]);
                    if let Some(seed) = &sample.seed {
                        doc.push(text![" REPEATABLE (", number(seed)?, ")"]);
                    }
                }
                Ok((doc, columns))
            }
            TableRef::Subquery { query, is_lateral, alias } => {
                let query = if *is_lateral { self.query(query) } else { self.apart(|| self.query(query)) }?;
                let columns = renamed(query.names(), alias.as_ref());
                let keyword = if *is_lateral { "LATERAL (" } else { "(" };
                Ok((
                    text![
                        keyword,
                        self.query_doc(query, &[], true)?,
                        ")",
                        self.alias(alias.as_ref(), &columns)
                    ],
                    columns,
                ))
            }
            TableRef::Function { call, with_ordinality, alias } => {
                self.functions(&[(call, &[])], *with_ordinality, alias.as_ref())
            }
            TableRef::RowsFrom { calls, with_ordinality, alias } => {
                let calls: Vec<Source<'_>> =
                    calls.iter().map(|(call, columns)| (call, &columns[..])).collect();
                self.functions(&calls, *with_ordinality, alias.as_ref())
            }
            TableRef::Nested { tree, alias: None } => self.joined(tree),
            TableRef::Nested { tree, alias } => {
                let (doc, columns) = self.joined(tree)?;
                let columns = renamed(columns, alias.as_ref());
                let doc = if self.is_pretty { text!["(", doc, ")"] } else { doc };
                Ok((text![doc, self.alias(alias.as_ref(), &columns)], columns))
            }
            TableRef::Graph { .. } => unsupported(),
        }
    }

    /// The name of a relation or CTE for the session, and the names of its columns.
    pub(super) fn relation(&self, name: &QualifiedName) -> Result<(String, Vec<String>)> {
        let (catalog, path) = (&self.binder.environment.catalog, &self.binder.environment.path);
        let cte = self
            .levels
            .borrow()
            .iter()
            .flat_map(|level| &level.ctes)
            .rfind(|(cte, _)| cte == name.name())
            .cloned();
        let name_of = |id| match self.binder.extension_relation_names(id) {
            Some((_, shown)) => Some(shown),
            None => relation_name(id, catalog, if cte.is_some() { &[] } else { path }),
        };
        let Some(item) = self.references.items.iter().find(|item| item.starts_at(name.span())) else {
            let is_relation = name.qualifier().is_some();
            let wanted = Name { schema: name.qualifier().map(str::to_owned), name: name.name().to_owned() };
            let id =
                catalog.relation(&wanted, path).ok().filter(|_| is_relation).map(|relation| relation.id());
            let shown = id.and_then(name_of);
            return Ok((shown.unwrap_or_else(|| quote_name(name.name())), cte.unwrap_or_default().1));
        };
        let shown = name_of(item.relation).map_or_else(unsupported, Ok)?;
        Ok((shown, item.columns.iter().map(|(_, name)| name.clone()).collect()))
    }

    fn definitions<'d>(
        &self,
        columns: impl Iterator<Item = (&'d Ident, &'d TypeName)>,
    ) -> Result<(Vec<Field>, String)> {
        let field = |(name, ty): (&Ident, &TypeName)| {
            self.binder.data_type(ty).map(|(ty, modifier)| Field::new(&name.name, ty, modifier))
        };
        let fields = columns.map(field).collect::<Result<Vec<_>>>()?;
        let shown: Vec<String> = fields
            .iter()
            .map(|field| format!("{} {}", quote_name(&field.name), self.type_name(field.ty, field.modifier)))
            .collect();
        Ok((fields, format!("({})", shown.join(", "))))
    }

    fn functions(
        &self,
        calls: &[Source<'_>],
        with_ordinality: bool,
        alias: Option<&Alias>,
    ) -> Result<(Doc, Vec<String>)> {
        let (of_alias, alias_definitions) =
            self.definitions(alias.iter().flat_map(|alias| alias.columns.iter().zip(&alias.types)))?;
        let uses = || self.edit_level(|level| level.uses);
        let (uses_before, mut docs, mut columns) = (uses(), Vec::new(), Vec::new());
        for &(call, defined) in calls {
            let name = call.name.name();
            if name == "unnest" && call.args.len() > 1 && call.name.qualifier().is_none() {
                docs.push(text!["UNNEST(", super::term::list(self.exprs(&call.args)?), ")"]);
                columns.extend(call.args.iter().map(|_| name.to_owned()));
                continue;
            }
            let (own, definitions) = self.definitions(defined.iter().map(|(name, ty)| (name, ty)))?;
            let fields = [&own[..], &of_alias[..]].into_iter().find(|fields| !fields.is_empty());
            let (term, bound) = self.bound_call(call, fields)?;
            let column = alias.filter(|_| calls.len() == 1).map_or(name, |alias| &alias.name.name);
            columns.extend(as_table(bound, name, column, fields)?.1.into_iter().map(|field| field.name));
            docs.push(text![
                term.doc,
                if own.is_empty() { String::new() } else { format!(" AS {definitions}") }
            ]);
        }
        columns.extend(with_ordinality.then(|| "ordinality".to_owned()));
        let columns = renamed(columns, alias);

        let mut doc = Doc::from(if uses() == uses_before { "" } else { "LATERAL " });
        doc.push(if matches!(calls, [(_, [])]) {
            docs.remove(0)
        } else {
            text!["ROWS FROM(", Doc::join(docs, ", "), ")"]
        });
        doc.push(if with_ordinality { " WITH ORDINALITY " } else { " " });
        doc.push(
            quote_name(&self.next_item())
                + &if of_alias.is_empty() { column_list(&columns) } else { alias_definitions },
        );
        Ok((doc, columns))
    }
}
