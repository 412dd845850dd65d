//! Records where a definition names objects and has literals, so that these places can be rewritten.

use super::Edit;
use super::function_ids::id_in;
use crate::bind::references::References;
use crate::bind::{Binder, Field};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use trandb_sql_catalog::definitions::extensions::extension_of;
use trandb_sql_catalog::definitions::{Catalog, Name, ObjectId, Routine};
use trandb_sql_expr::functions::collation::collation_name;
use trandb_sql_expr::functions::names::{name_in, name_of, relation_name, type_name};
use trandb_sql_expr::functions::text::{quote_name, quote_text};
use trandb_sql_expr::functions::{Environment, with_names_in_path};
use trandb_sql_expr::plan::{Expr, Kind};
use trandb_sql_types::data_types::Type;
use trandb_sql_types::parse::ast::{self, QualifiedName, Span, TypeName};
use trandb_sql_types::value::{Value, to_text};

/// The names, literals and column references that a binder found in a definition.
#[derive(Debug, Default)]
pub(in crate::bind) struct Record {
    /// The definition is being created, so its names are resolved like those of a statement.
    is_new: bool,
    mentions: Vec<Mention>,
    literals: Vec<Literal>,
    /// Each `(value).*`, and the list of its fields.
    pub(in crate::bind) expansions: Vec<(String, String)>,
    /// The aliases that a new definition needs, by their positions in its text.
    pub(in crate::bind) aliases: BTreeMap<u32, String>,
    pub(in crate::bind) references: References,
}

/// A string literal.
#[derive(Debug)]
struct Literal {
    span: Span,
    /// Shared with the bound constant, which identifies the literal when it gets its type.
    text: Arc<str>,
    /// For each type that it was given: its text with a UTC offset for `timestamptz`, or with schemas for `regclass` and the like.
    absolute: Vec<Option<String>>,
    /// Its value, if that contains a label of an enum.
    labeled: Option<(Value, Type)>,
}

/// A place in a text that names an object.
#[derive(Debug)]
pub(in crate::bind) struct Mention {
    pub(super) span: Span,
    pub(in crate::bind) id: ObjectId,
    pub(in crate::bind) what: Mentioned,
}

#[derive(Debug, PartialEq)]
pub(in crate::bind) enum Mentioned {
    /// A relation in `FROM`.
    Relation,
    /// A user-defined type.
    Type,
    /// A collation of cluster version 11.
    Collation,
    /// A user-defined function, with the name that the text gives it.
    Function { name: String, has_id: bool },
    /// A `regproc` or `regprocedure` literal of a user-defined function.
    FunctionValue { ty: Type, has_id: bool },
    /// A built-in function.
    BuiltIn { name: String, is_qualified: bool },
    /// The name of a relation in a string literal that is cast with `::regclass`, or passed to a function as a `regclass`.
    Value { has_type: bool },
    /// The name of a table, as its whole row.
    WholeRow(String),
    /// A part that has another form for each [`Reader`], such as the type of an extension.
    Forms { stored: String, shown: String },
    /// A primary key, which the text depends on without naming it.
    Key,
    /// `*`, with the columns that it expands to. Columns that are added later are not included.
    Columns(String),
}

/// The reader of a text: names are written differently for each.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(in crate::bind) enum Reader {
    Catalog,
    Session,
}

pub(super) fn declared_type_name(oid: u32, catalog: &Catalog, path: &[String]) -> Option<String> {
    catalog.declared_type(oid).map(|(ty, modifier)| type_name(ty, modifier, catalog, path))
}

/// Returns the name of a function, with its schema unless the path finds it.
pub(super) fn function_name(id: ObjectId, catalog: &Catalog, path: &[String]) -> Option<String> {
    let routine = catalog.routine(id)?;
    let visible = catalog.routines(&Name { schema: None, name: routine.name.clone() }, path);
    Some(match visible.iter().any(|found| found.id == id) {
        true => quote_name(&routine.name),
        false => {
            format!("{}.{}", quote_name(&catalog.schema_name(routine.schema)), quote_name(&routine.name))
        }
    })
}

impl Mention {
    /// Returns the text for a reader. None if it stays as it is.
    pub(in crate::bind) fn name(&self, reader: Reader, environment: &Environment) -> Option<String> {
        let (catalog, is_stored) = (&environment.catalog, reader == Reader::Catalog);
        let path = if is_stored { &[][..] } else { &environment.path[..] };
        let relation = || relation_name(self.id, catalog, path).unwrap_or_else(|| self.id.to_string());
        match &self.what {
            Mentioned::Columns(columns) => Some(columns.clone()),
            Mentioned::Forms { stored, shown } => Some(if is_stored { stored } else { shown }.clone()),
            Mentioned::Relation => Some(relation()),
            Mentioned::Collation => collation_name(self.id, catalog, path),
            Mentioned::Type => declared_type_name(self.id, catalog, path),
            Mentioned::Function { has_id: true, .. } if is_stored => None,
            Mentioned::Function { .. } => function_name(self.id, catalog, path),
            Mentioned::FunctionValue { ty, .. } => {
                (!is_stored).then(|| quote_text(&name_of(self.id.into(), *ty, Some(environment))))
            }
            Mentioned::BuiltIn { name, is_qualified } => {
                let is_overloaded =
                    || !catalog.routines(&Name { schema: None, name: name.clone() }, path).is_empty();
                match extension_of(name).filter(|extension| !is_stored && catalog.has_extension(extension)) {
                    Some(extension) => Some(name_in(
                        catalog.extension_schema(extension),
                        name,
                        catalog,
                        if is_overloaded() { &[] } else { path },
                    )),
                    None => (*is_qualified || !is_stored && is_overloaded())
                        .then(|| format!("pg_catalog.{}", quote_name(name))),
                }
            }
            Mentioned::Value { has_type } => {
                let value = if is_stored { self.id.to_string() } else { quote_text(&relation()) };
                Some(if *has_type { value } else { format!("{value}::regclass") })
            }
            Mentioned::Key | Mentioned::WholeRow(_) => None,
        }
    }
}

impl Record {
    pub(super) fn new(is_new: bool) -> Self {
        Self { is_new, ..Self::default() }
    }

    pub(in crate::bind) fn edits(&self, name: impl Fn(&Mention) -> Option<String>) -> Vec<Edit> {
        self.mentions.iter().filter_map(|mention| Some((mention.span, name(mention)?))).collect()
    }

    /// Returns the edits that give relations and types their names in `later`.
    pub(in crate::bind) fn object_edits(&self, later: &Catalog) -> Vec<Edit> {
        self.edits(|mention| match mention.what {
            Mentioned::Type => declared_type_name(mention.id, later, &[]),
            Mentioned::Collation => collation_name(mention.id, later, &[]),
            Mentioned::Relation if later.object(mention.id).is_some() => {
                relation_name(mention.id, later, &[])
            }
            _ => None,
        })
    }

    pub(super) fn has_star(&self) -> bool {
        self.mentions.iter().any(|mention| matches!(mention.what, Mentioned::Columns(_)))
    }

    /// Returns the edits that make literals independent of the session.
    pub(super) fn absolute_times(&self) -> impl Iterator<Item = Edit> {
        let is_mention = |literal: &Literal| self.mentions.iter().any(|mention| mention.span == literal.span);
        self.literals.iter().filter(move |literal| !is_mention(literal)).filter_map(|literal| {
            let (first, others) = literal.absolute.split_first()?;
            let absolute = first.as_ref().filter(|_| others.iter().all(|other| other == first))?;
            Some((literal.span, quote_text(absolute)))
        })
    }

    /// Returns the edits that give literals the enum labels of a later catalog.
    pub(super) fn new_labels(&self, environment: &Environment, later: &Catalog) -> Vec<Edit> {
        let edit = |literal: &Literal| {
            let (value, ty) = literal.labeled.as_ref()?;
            let value = with_names_in_path(value, *ty, Some(environment), &[]);
            let text = to_text(&value, later.type_of(ty.oid())?);
            (text != to_text(&value, *ty)).then(|| (literal.span, quote_text(&text)))
        };
        self.literals.iter().filter_map(edit).collect()
    }

    /// The objects that were mentioned.
    pub(in crate::bind) fn named(&self, catalog: &Catalog) -> Vec<ObjectId> {
        let ids = self.mentions.iter().filter_map(|mention| match mention.what {
            Mentioned::Type => catalog.type_definer(mention.id),
            _ => Some(mention.id),
        });
        ids.filter(|id| *id > 0).collect::<BTreeSet<_>>().into_iter().collect()
    }
}

impl Binder<'_> {
    /// Whether the text is a stored definition, whose functions were chosen when it was created.
    pub(in crate::bind) fn has_resolved_calls(&self) -> bool {
        self.is_stored.get() && !self.record.borrow().as_ref().is_some_and(|record| record.is_new)
            || self.is_in_view_or_policy()
            || self.is_in_stored_body()
    }

    pub(in crate::bind) fn mention_relation(&self, name: &QualifiedName, id: ObjectId) {
        self.mention_extension_relation(name.span(), id);
        self.mention(name.span(), id, Mentioned::Relation);
    }

    pub(in crate::bind) fn mention_extension(&self, span: Span, stored: String, shown: String) {
        self.mention(span, 0, Mentioned::Forms { stored, shown });
    }

    pub(in crate::bind) fn mention_type(&self, written: &TypeName) {
        self.mention_hideable_type(written);
        if self.record.borrow().is_none() {
            return;
        }
        let Environment { catalog, path, .. } = self.environment;
        let Ok((ty, modifier)) = self.data_type(&TypeName { is_array: false, ..written.clone() }) else {
            return;
        };
        if catalog.type_definer(modifier.type_oid(ty)).is_some() {
            self.mention(written.name.span(), modifier.type_oid(ty), Mentioned::Type);
        } else if modifier.domain().is_some() {
            let name = |path: &[String]| type_name(ty, modifier, catalog, path);
            self.mention_extension(written.name.span(), name(&[]), name(path));
        } else if ty == Type::Citext {
            self.mention_extension(
                written.name.span(),
                written.name.to_string(),
                type_name(ty, modifier, catalog, path),
            );
        }
    }

    pub(in crate::bind) fn mention_collation(&self, name: &QualifiedName, id: ObjectId) {
        self.mention(name.span(), id, Mentioned::Collation);
    }

    pub(in crate::bind) fn mention_function(&self, name: &QualifiedName, id: ObjectId) {
        let has_id = id_in(name).is_some();
        self.mention(name.span(), id, Mentioned::Function { name: name.name().to_owned(), has_id });
    }

    pub(in crate::bind) fn mention_built_in(&self, name: &QualifiedName) {
        self.record(|record| {
            let what =
                Mentioned::BuiltIn { name: name.name().to_owned(), is_qualified: name.qualifier().is_some() };
            record.mentions.push(Mention { span: name.span(), id: 0, what });
        });
    }

    pub(in crate::bind) fn mention_whole_row(&self, table: &QualifiedName) {
        self.record(|record| {
            record.mentions.push(Mention {
                span: table.span(),
                id: 0,
                what: Mentioned::WholeRow(table.name().to_owned()),
            })
        });
    }

    /// `table.function`, which is stored as an ordinary call.
    pub(in crate::bind) fn mention_call_on_row(&self, written: &QualifiedName, table: &str) {
        self.record(|record| {
            let Some(function) = record
                .mentions
                .last()
                .and_then(|last| function_name(last.id, &self.environment.catalog, &[]))
            else {
                return;
            };
            let stored = format!("{function}({}.*)", quote_name(table));
            record.mentions.push(Mention {
                span: written.span(),
                id: 0,
                what: Mentioned::Forms { shown: stored.clone(), stored },
            });
        });
    }

    /// A literal, if its value stands for a relation.
    pub(in crate::bind) fn mention_value(&self, written: &ast::Expr, value: &Expr, has_type: bool) {
        let constant = if let Kind::Cast { expr, .. } = &value.kind { expr } else { value };
        if let (ast::Expr::Literal(_, span), Type::Regclass, Kind::Const(Value::Int(id))) =
            (written, value.ty, &constant.kind)
        {
            self.mention(*span, *id as ObjectId, Mentioned::Value { has_type });
        }
    }

    /// Records something, if the text is a stored definition that is being examined.
    pub(in crate::bind) fn record(&self, add: impl FnOnce(&mut Record)) {
        if let Some(record) = &mut *self.record.borrow_mut() {
            add(record);
        }
    }

    fn mention(&self, span: Span, id: ObjectId, what: Mentioned) {
        self.record(|record| record.mentions.push(Mention { span, id, what }));
    }

    /// A literal that has no type yet.
    pub(in crate::bind) fn mention_literal(&self, span: Span, literal: &Expr) {
        if let Some(Value::Text(text)) = literal.as_const() {
            self.record(|record| {
                record.literals.push(Literal {
                    span,
                    text: text.clone(),
                    absolute: Vec::new(),
                    labeled: None,
                })
            });
        }
    }

    /// A literal has become a value of this type.
    pub(in crate::bind) fn mention_constant(&self, literal: &Value, value: &Value, ty: Type) {
        let Value::Text(text) = literal else { return };
        // In `INTERVAL '1' DAY` the number must stay as it is.
        if ty == Type::Interval && text.trim().parse::<f64>().is_ok() {
            return;
        }
        self.record(|record| {
            // The name of an overloaded function would not lead back to it.
            let is_name = ty.contains(&Type::is_catalog_name) && !ty.contains(&|ty| ty == Type::Regproc);
            if let Some(literal) = record.literals.iter_mut().rfind(|other| Arc::ptr_eq(&other.text, text)) {
                if ty.contains(&|ty| matches!(ty, Type::Enum(_))) {
                    literal.labeled = Some((value.clone(), ty));
                }
                literal.absolute.push(if is_name {
                    Some(to_text(&with_names_in_path(value, ty, Some(self.environment), &[]), ty))
                } else {
                    crate::bind::literals::depends_on_session(ty).then(|| to_text(value, ty))
                });
                if let (Type::Regproc | Type::Regprocedure, Value::Int(id)) = (ty, value)
                    && let Some(routine) = self.environment.catalog.routine(*id as ObjectId)
                    && !Routine::NATIVE_IDS.contains(&routine.id)
                {
                    let what = Mentioned::FunctionValue { ty, has_id: text.parse::<ObjectId>().is_ok() };
                    record.mentions.push(Mention { span: literal.span, id: routine.id, what });
                }
            }
        });
    }

    /// A `*` that stands for columns.
    pub(in crate::bind) fn mention_columns<'a, I: Iterator<Item = &'a Field>>(
        &self,
        span: Span,
        columns: impl FnOnce() -> I,
    ) {
        if self.record.borrow().is_none() {
            return;
        }
        let column = |field: &Field| match &field.table {
            Some(table) => format!("{}.{}", quote_name(table), quote_name(&field.name)),
            None => quote_name(&field.name),
        };
        let columns: Vec<String> = columns().map(column).collect();

        // Without columns, `*` must stay, because no list can replace it.
        if !columns.is_empty() {
            self.mention(span, 0, Mentioned::Columns(columns.join(", ")));
        }
    }

    /// Records that the query depends on the primary key with this OID, because each group has one row of its table.
    pub(in crate::bind) fn mention_key(&self, id: ObjectId) {
        self.mention(Span::default(), id, Mentioned::Key);
    }

    /// Binds another text, whose mentions are not part of this definition.
    pub(in crate::bind) fn elsewhere<T>(&self, run: impl FnOnce() -> T) -> T {
        let (here, was_stored) = (self.record.take(), self.is_stored.replace(true));
        let reading = self.reading.take();
        let result = run();
        self.reading.set(reading);
        self.record.replace(here);
        self.is_stored.set(was_stored);
        result
    }
}
