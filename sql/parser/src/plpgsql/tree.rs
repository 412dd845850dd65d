//! The syntax tree of PL/pgSQL.
#![allow(missing_docs, reason = "the names follow the grammar")]

use crate::ast::{self, Accessor, Expr, QualifiedName, TypeName};

/// The position of a variable among those of its function.
pub type Slot = usize;

#[derive(Debug)]
pub struct Program {
    pub body: Statement,
    pub dialect: crate::Dialect,
    /// The predefined ones come first.
    pub variables: Vec<Variable>,
    pub variable_conflict: Option<Conflict>,
    pub prints_strict_params: Option<bool>,
    /// The text of each embedded statement and expression.
    pub texts: Vec<String>,
}

/// How a name is resolved that is both a variable and a column.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conflict {
    Error,
    UseVariable,
    UseColumn,
}

#[derive(Debug, Default)]
pub struct Variable {
    pub name: String,
    pub ty: VariableType,
    pub collation: Option<QualifiedName>,
    pub is_constant: bool,
    pub is_not_null: bool,
    /// It hides an earlier variable of its name.
    pub shadows: bool,
    pub default: Option<Sql>,
    pub cursor: Option<BoundCursor>,
}

#[derive(Debug, Default)]
pub enum VariableType {
    /// The caller, or the statement that declares it, sets the type.
    #[default]
    Implicit,
    Record,
    Cursor,
    Named(TypeName),
    /// `%TYPE` of a variable.
    OfVariable(Slot),
    OfColumn(QualifiedName),
    RowOf(QualifiedName),
}

#[derive(Debug)]
pub struct BoundCursor {
    pub parameters: Vec<Slot>,
    pub scroll: ast::Scroll,
    pub query: Sql,
}

/// A name of a variable.
#[derive(Debug, Clone)]
pub struct Name {
    /// The label of the block that declares it.
    pub label: Option<String>,
    pub name: String,
    pub slot: Slot,
}

/// An embedded expression or statement.
#[derive(Debug)]
pub struct Sql {
    /// Unique within the program.
    pub id: usize,
    /// The statement. An expression is given as its `SELECT`.
    pub text: String,
    /// The expression, if it has no clauses of a query.
    pub expr: Option<Box<Expr>>,
    /// The visible variables that the text may refer to, the innermost first.
    pub names: Vec<Name>,
}

/// A variable, or one of its fields.
#[derive(Debug)]
pub struct Target {
    pub slot: Slot,
    pub field: Option<String>,
}

#[derive(Debug)]
pub struct IntoClause {
    pub targets: Vec<Target>,
    pub is_strict: bool,
}

#[derive(Debug)]
pub enum Command {
    Static(Sql),
    /// `EXECUTE text USING params`.
    Dynamic {
        text: Sql,
        params: Vec<Sql>,
    },
}

#[derive(Debug)]
pub struct Statement {
    pub line: usize,
    pub kind: StatementKind,
}

#[derive(Debug)]
pub enum StatementKind {
    Block(Block),
    Assign(Target, Sql),
    /// An assignment to an element, a slice or a nested field. `part` reads it.
    AssignPart {
        slot: Slot,
        accessors: Vec<Accessor>,
        part: Sql,
        value: Sql,
    },
    If {
        branches: Vec<(Sql, Vec<Statement>)>,
        otherwise: Vec<Statement>,
    },
    /// The conditions of a simple `CASE` read its operand from a hidden variable.
    Case {
        operand: Option<(Slot, Sql)>,
        branches: Vec<(Sql, Vec<Statement>)>,
        otherwise: Option<Vec<Statement>>,
    },
    Loop(Box<Loop>),
    /// `EXIT` or `CONTINUE`, with the depth of the block or loop.
    Exit {
        depth: usize,
        continues: bool,
        condition: Option<Sql>,
    },
    Return(Option<Sql>),
    ReturnNext(Option<Sql>),
    ReturnQuery(Command),
    Raise(Raise),
    Reraise,
    Assert {
        condition: Sql,
        message: Option<Sql>,
    },
    Run(Command, Option<IntoClause>),
    Perform(Sql),
    /// With the variable that each argument names.
    Call(Sql, Box<ast::Call>, Vec<Option<Target>>),
    Diagnostics {
        is_stacked: bool,
        items: Vec<(Target, String)>,
    },
    Open(Slot, CursorSource),
    /// `FETCH`, or `MOVE` if it has no targets.
    Fetch {
        cursor: Slot,
        direction: Direction,
        targets: Vec<Target>,
    },
    Close(Slot),
    EndTransaction {
        commits: bool,
        chains: bool,
    },
    Null,
}

#[derive(Debug)]
pub struct Block {
    /// The number of blocks and loops around it.
    pub depth: usize,
    pub variables: Vec<Slot>,
    pub body: Vec<Statement>,
    pub handlers: Vec<Handler>,
    /// The slot of `SQLSTATE`, if there are handlers. `SQLERRM` follows it.
    pub sqlstate: Slot,
}

#[derive(Debug)]
pub struct Handler {
    /// SQLSTATEs. None stands for `OTHERS`.
    pub conditions: Vec<Option<String>>,
    pub body: Vec<Statement>,
}

#[derive(Debug)]
pub struct Loop {
    pub depth: usize,
    pub kind: LoopKind,
    pub body: Vec<Statement>,
}

#[derive(Debug)]
pub enum LoopKind {
    While(Option<Sql>),
    Integers { slot: Slot, is_reverse: bool, from: Sql, to: Sql, step: Option<Sql> },
    Rows(Vec<Target>, Command),
    Cursor { target: Target, cursor: Slot, source: CursorSource },
    Elements { targets: Vec<Target>, slice: usize, array: Sql },
}

#[derive(Debug)]
pub enum CursorSource {
    /// The arguments of a bound cursor, in the order of its parameters.
    Bound(Vec<Sql>),
    Query {
        scroll: ast::Scroll,
        query: Command,
    },
}

#[derive(Debug)]
pub enum Direction {
    Fixed(ast::FetchDirection),
    Computed(fn(i64) -> ast::FetchDirection, Sql),
}

#[derive(Debug)]
pub struct Raise {
    /// The severity. `EXCEPTION` for an error.
    pub level: &'static str,
    /// A condition's name or a SQLSTATE.
    pub condition: Option<String>,
    /// The parts of the format between its placeholders. Empty without a format.
    pub format: Vec<String>,
    pub args: Vec<Sql>,
    pub options: Vec<(&'static str, Sql)>,
}

impl StatementKind {
    /// Its name in the context of an error.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Block(_) => "statement block",
            Self::Assign(..) | Self::AssignPart { .. } => "assignment",
            Self::If { .. } => "IF",
            Self::Case { .. } => "CASE",
            Self::Loop(repeated) => match repeated.kind {
                LoopKind::While(None) => "LOOP",
                LoopKind::While(_) => "WHILE",
                LoopKind::Integers { .. } => "FOR with integer loop variable",
                LoopKind::Rows(_, Command::Static(_)) => "FOR over SELECT rows",
                LoopKind::Rows(..) => "FOR over EXECUTE statement",
                LoopKind::Cursor { .. } => "FOR over cursor",
                LoopKind::Elements { .. } => "FOREACH over array",
            },
            Self::Exit { continues: true, .. } => "CONTINUE",
            Self::Exit { .. } => "EXIT",
            Self::Return(_) => "RETURN",
            Self::ReturnNext(_) => "RETURN NEXT",
            Self::ReturnQuery(_) => "RETURN QUERY",
            Self::Raise(_) | Self::Reraise => "RAISE",
            Self::Assert { .. } => "ASSERT",
            Self::Run(Command::Static(_), _) => "SQL statement",
            Self::Run(..) => "EXECUTE",
            Self::Perform(_) => "PERFORM",
            Self::Call(..) => "CALL",
            Self::Diagnostics { is_stacked: true, .. } => "GET STACKED DIAGNOSTICS",
            Self::Diagnostics { .. } => "GET DIAGNOSTICS",
            Self::Open(..) => "OPEN",
            Self::Fetch { .. } => "FETCH",
            Self::Close(_) => "CLOSE",
            Self::EndTransaction { commits: true, .. } => "COMMIT",
            Self::EndTransaction { .. } => "ROLLBACK",
            Self::Null => "NULL",
        }
    }
}
