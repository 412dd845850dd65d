//! The records of schemas, columns, views and sequences.

use super::{Dependency, ObjectId, Table, Trigger, is_default};
use serde::{Deserialize, Serialize};
use trandb_sql_types::types::{Modifier, Type};
use trandb_sql_types::value::Collator;

/// A schema.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Schema {
    /// Its number.
    pub id: ObjectId,
    /// Its name.
    pub name: String,
    /// The database that it belongs to; none: the one that is always there. Each other one has a schema `public`, by whose number it is known.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub database: Option<String>,
    /// A database is known by its schema `public`, so the record of that stays when it is dropped.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_dropped: bool,
}

/// A column.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Column {
    /// Its number in the table, from 1 on, never given again. A row ID may have zero.
    pub id: u32,
    /// Its name.
    pub name: String,
    /// PostgreSQL's number of its type.
    pub type_id: u32,
    /// The definition of a user-defined type, as the catalog that holds the table has it.
    #[serde(skip)]
    pub user_type: Option<Type>,
    /// Its type's [`Modifier`].
    #[serde(default = "no_modifier")]
    pub modifier: i32,
    /// NULL is refused.
    #[serde(default)]
    pub not_null: bool,
    /// The expression for rows that say nothing of it.
    #[serde(default)]
    pub default: Option<String>,
    /// The expression that it is always made from. What an index is made of beside columns is a hidden column with one.
    #[serde(default)]
    pub generated: Option<String>,
    /// Its numbers come from a sequence.
    #[serde(default)]
    pub identity: Option<Identity>,
    /// Its value in rows that were written before there was this column, as text.
    #[serde(default)]
    pub missing: Option<String>,
    /// It is there no more.
    #[serde(default)]
    pub is_dropped: bool,
    /// No `*` shows it.
    #[serde(default)]
    pub is_hidden: bool,
    /// The table does not declare it itself, so it is dropped with the column of its last parent.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_only_inherited: bool,
    /// Its collation, if that is not its type's.
    #[serde(default, skip_serializing_if = "is_default", with = "super::collations::by_legacy_name")]
    pub collation: Option<ObjectId>,
    /// The order of its values in keys and statistics, which follows from its collation. None: by bytes.
    #[serde(default, skip_serializing_if = "is_default")]
    pub collator: Option<Collator>,
    /// The value of `SET STATISTICS`, which is only shown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub statistics_target: Option<i32>,
    /// The letter of `SET STORAGE` in `pg_attribute`, which is only shown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub storage: Option<char>,
    /// The letter of `COMPRESSION` in `pg_attribute`, which is only shown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub compression: Option<char>,
    /// Planner hints, which are only shown.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: Vec<(String, String)>,
}

fn no_modifier() -> i32 {
    -1
}

impl Column {
    /// Its type.
    #[inline]
    pub fn ty(&self) -> Type {
        self.user_type.or_else(|| Type::of_oid(self.type_id)).unwrap_or(Type::Unknown)
    }

    /// Changes its type.
    pub fn set_type(&mut self, ty: Type, modifier: Modifier) {
        (self.type_id, self.modifier) = (ty.oid(), modifier.0);
        self.user_type = ty.is_user_defined().then_some(ty);
    }

    /// Its type's modifier.
    #[inline]
    pub fn modifier(&self) -> Modifier {
        Modifier(self.modifier)
    }

    /// Whether it stands for an expression or a condition of an index.
    pub fn is_computed(&self) -> bool {
        self.is_hidden && !self.is_dropped && self.generated.is_some()
    }

    /// Returns its definition as the next column of another table, without its identity.
    pub fn copy_for(&self, table: &Table) -> Self {
        Self {
            id: table.next_column_id(),
            default: self.default.clone().filter(|_| self.identity.is_none()),
            identity: None,
            missing: None,
            is_only_inherited: false,
            statistics_target: None,
            options: Vec::new(),
            ..self.clone()
        }
    }

    /// Whether a statement can name it.
    pub fn is_visible(&self) -> bool {
        !self.is_dropped && !self.is_hidden
    }
}

/// Whether a statement may give an identity column a value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Identity {
    /// Only with `OVERRIDING SYSTEM VALUE`.
    Always,
    /// Yes.
    ByDefault,
}

/// A query with a name.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct View {
    /// Its number.
    pub id: ObjectId,
    /// The schema that it is in.
    pub schema: ObjectId,
    /// Its name.
    pub name: String,
    /// The query.
    pub query: String,
    /// Names of its columns, types and modifiers.
    pub columns: Vec<(String, u32, i32)>,
    /// The collations that differ from those of the types, by column number.
    #[serde(default, skip_serializing_if = "is_default")]
    pub collations: Vec<(u32, ObjectId)>,
    /// Tables and views that it reads, and other objects that its query names.
    #[serde(default)]
    pub needs: Vec<ObjectId>,
    /// The dependencies of its stored definitions. None below cluster version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dependencies: Option<Vec<Dependency>>,
    /// Its triggers.
    #[serde(default, skip_serializing_if = "is_default")]
    pub triggers: Vec<Trigger>,
    /// `check_option`, `security_barrier` and `security_invoker`.
    #[serde(default, skip_serializing_if = "is_default")]
    pub options: Vec<(String, String)>,
    /// The defaults of its columns, which are numbered from 1.
    #[serde(default, skip_serializing_if = "is_default")]
    pub defaults: Vec<(u32, String)>,
    /// Set if the record is a property graph, which shares only the storage of a view.
    #[serde(default, skip_serializing_if = "is_default")]
    pub graph: Option<super::graph::PropertyGraph>,
}

impl View {
    /// See [`Column::collation`].
    pub fn collation(&self, column: u32) -> Option<ObjectId> {
        self.collations.iter().find(|(number, _)| *number == column).map(|(_, id)| *id)
    }

    /// Returns the value of one of its options.
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.iter().find(|(known, _)| known == name).map(|(_, value)| &**value)
    }
}

/// Numbers that are each given once.
#[derive(Debug, Default, Clone, PartialEq, Serialize, Deserialize)]
pub struct Sequence {
    /// Its number.
    pub id: ObjectId,
    /// The schema that it is in.
    pub schema: ObjectId,
    /// Its name.
    pub name: String,
    /// From one number to the next.
    pub increment: i64,
    /// The first number.
    pub start: i64,
    /// The least number.
    pub min: i64,
    /// The greatest number.
    pub max: i64,
    /// It begins anew at its end.
    #[serde(default)]
    pub cycles: bool,
    /// PostgreSQL's number of its type.
    pub type_id: u32,
    /// The column that it belongs to: table and column.
    #[serde(default)]
    pub owner: Option<(ObjectId, u32)>,
    /// By which its last change is known, or its last new beginning. Numbers that nodes took before that are not given any more.
    #[serde(default)]
    pub changed: ObjectId,
    /// How many numbers PostgreSQL would take at a time. Here nodes know that by themselves, and dumps keep it.
    #[serde(default = "one")]
    pub cache: i64,
    /// Which counter holds its state. A restart switches to a new one, and so can be rolled back. Zero below cluster version 2.
    #[serde(default, skip_serializing_if = "is_default")]
    pub counter: ObjectId,
    /// The next value while its counter is zero, if that is not `start`. None below cluster version 2.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<i64>,
    /// Declared `UNLOGGED`. It is as durable as all others.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_unlogged: bool,
}

impl Sequence {
    /// Returns the stored default of a column that takes its values.
    pub fn call(&self) -> String {
        format!("nextval({}::regclass)", self.id)
    }

    /// The next value while its counter is zero.
    pub fn origin(&self) -> i64 {
        self.origin.unwrap_or(self.start)
    }
}

fn one() -> i64 {
    1
}

/// The functions of sequences.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SequenceFunction {
    /// `nextval`
    Next,
    /// `nextval` as a column's default, which may need no privilege on the sequence.
    Default,
    /// `currval`
    Current,
    /// `lastval`
    Last,
    /// `setval`
    Set,
}
