//! Line breaks and indentation.

/// The indentation of a query's clauses, and that of list items and joins within them.
pub(super) const STEP: i32 = 8;
pub(super) const HALF_STEP: i32 = 4;

/// From here on, indentation grows more slowly and wraps around.
const INDENT_MAX: i32 = 40;

#[derive(Debug, Clone)]
enum Piece {
    Text(String),
    /// Starts a line, so many columns beside the present indentation.
    Break(i32),
    /// Changes the indentation.
    Indent(i32),
    /// A space, only with or only without line breaks.
    Space {
        with_breaks: bool,
    },
    /// A query, after which the indentation is as before.
    Query(Doc),
    /// An item of a select list or of `FROM`, which starts a line unless it is the first or fits.
    Item {
        doc: Doc,
        is_first: bool,
        is_output: bool,
    },
}

/// Text whose indentation is not known yet.
#[derive(Debug, Clone, Default)]
pub(super) struct Doc(Vec<Piece>);

impl From<&str> for Doc {
    fn from(text: &str) -> Self {
        text.to_owned().into()
    }
}

impl From<String> for Doc {
    fn from(text: String) -> Self {
        Self(vec![Piece::Text(text)])
    }
}

/// Concatenates texts and [`Doc`]s.
macro_rules! text {
    ($($part:expr),* $(,)?) => {{
        let mut all = $crate::bind::deparse::layout::Doc::default();
        $(all.push($part);)*
        all
    }};
}
pub(super) use text;

impl Doc {
    pub(super) fn push(&mut self, other: impl Into<Self>) {
        self.0.extend(other.into().0);
    }

    pub(super) fn join(parts: impl IntoIterator<Item = Self>, separator: &str) -> Self {
        parts.into_iter().reduce(|all, next| text![all, separator, next]).unwrap_or_default()
    }

    pub(super) fn line(offset: i32) -> Self {
        Self(vec![Piece::Break(offset)])
    }

    /// A line break, or else a space.
    pub(super) fn line_or_space() -> Self {
        Self(vec![Piece::Space { with_breaks: false }, Piece::Break(0)])
    }

    pub(super) fn indent(columns: i32) -> Self {
        Self(vec![Piece::Indent(columns)])
    }

    /// The start of a statement, whose clauses are indented.
    pub(super) fn statement() -> Self {
        Self(vec![Piece::Indent(STEP), Piece::Space { with_breaks: true }])
    }

    /// A keyword on a new line, so many columns to the right of its statement.
    pub(super) fn clause(keyword: &str, offset: i32) -> Self {
        text![Self::indent(-STEP), Self::line(offset), keyword, Self::indent(STEP)]
    }

    pub(super) fn query(self) -> Self {
        Self(vec![Piece::Query(self)])
    }

    /// A select list, or the items of `FROM`.
    pub(super) fn items(items: Vec<Self>, is_output: bool) -> Self {
        let item =
            |(number, doc): (usize, Self)| Self(vec![Piece::Item { doc, is_first: number == 0, is_output }]);
        Self::join(items.into_iter().enumerate().map(item), ", ")
    }

    /// Without `wrap_column` there are no line breaks. With a negative one, lists have none.
    pub(super) fn render(&self, indent: i32, wrap_column: Option<i32>) -> String {
        let mut text = String::new();
        Writer { indent, wrap_column }.write(self, &mut text);
        text
    }
}

struct Writer {
    indent: i32,
    wrap_column: Option<i32>,
}

fn trim_spaces(text: &mut String) {
    text.truncate(text.trim_end_matches(' ').len());
}

impl Writer {
    fn write(&mut self, doc: &Doc, text: &mut String) {
        let mut follows_lines = false;
        for piece in &doc.0 {
            match piece {
                Piece::Text(part) => text.push_str(part),
                Piece::Break(offset) => self.start_line(self.indent, *offset, text),
                Piece::Indent(columns) => self.indent += columns,
                Piece::Space { with_breaks } => {
                    text.extend((*with_breaks == self.wrap_column.is_some()).then_some(' '))
                }
                Piece::Query(query) => Self { ..*self }.write(query, text),
                Piece::Item { doc, is_first, is_output } => {
                    let mut item = String::new();
                    self.write(doc, &mut item);
                    if let Some(width) = self.wrap_column.and_then(|width| usize::try_from(width).ok()) {
                        let line = text.rsplit('\n').next().unwrap_or_default();
                        if item.starts_with('\n') {
                            trim_spaces(text);
                        } else if !is_first && (line.len() + item.len() > width || follows_lines) {
                            self.start_line(self.indent - STEP, HALF_STEP, text);
                        }
                    }
                    follows_lines = *is_output && item.trim_start().contains('\n');
                    text.push_str(&item);
                }
            }
        }
    }

    fn start_line(&self, indent: i32, offset: i32, text: &mut String) {
        if self.wrap_column.is_some() {
            let columns = if indent < INDENT_MAX {
                indent.max(0)
            } else {
                (indent - INDENT_MAX) / HALF_STEP % INDENT_MAX
            };
            trim_spaces(text);
            text.push('\n');
            text.extend((0..columns + offset).map(|_| ' '));
        }
    }
}
