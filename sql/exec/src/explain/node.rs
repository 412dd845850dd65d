//! A described plan, and its output formats.

use crate::operators::Measured;
use trandb_sql_expr::plan::Estimate;
use trandb_sql_types::value::Json;

/// A plan node as `EXPLAIN` shows it.
#[derive(Default)]
pub struct Node {
    /// Its first line in the text format.
    pub(super) title: String,
    /// The parts of the title, under PostgreSQL's JSON keys.
    pub(super) properties: Vec<(&'static str, String)>,
    /// The further lines, each with its label.
    pub(super) details: Vec<(String, Json)>,
    pub(super) estimate: Option<Estimate>,
    pub(super) measured: Option<Measured>,
    pub(super) shows_time: bool,
    /// `SubPlan` or `InitPlan`, if an expression of its parent runs it.
    pub(super) subquery: Option<&'static str>,
    pub(super) children: Vec<Node>,
}

fn quoted(text: &str) -> String {
    Json::Text(text.to_owned()).to_string()
}

pub fn milliseconds(micros: i64) -> String {
    format!("{:.3}", micros as f64 / 1000.0)
}

impl Node {
    pub(super) fn new(kind: &str) -> Self {
        Self { title: kind.to_owned(), properties: vec![("Node Type", kind.to_owned())], ..Self::default() }
    }

    pub(super) fn with(mut self, key: &'static str, value: &str) -> Self {
        self.properties.push((key, value.to_owned()));
        self
    }

    /// Adds a name to the title, after a preposition.
    pub(super) fn naming(mut self, preposition: &str, key: &'static str, name: &str) -> Self {
        self.title += &format!(" {preposition} {name}");
        self.with(key, name)
    }

    pub(super) fn add(&mut self, label: impl Into<String>, text: impl Into<String>) {
        self.details.push((label.into(), Json::Text(text.into())));
    }

    pub(super) fn add_count(&mut self, label: &str, count: u64) {
        self.details.push((label.to_owned(), Json::Number((count as i64).into())));
    }

    pub(super) fn with_list(mut self, label: &str, items: impl Iterator<Item = String>) -> Self {
        self.details.push((label.to_owned(), Json::Array(items.map(Json::Text).collect())));
        self
    }

    /// Appends the lines of the text format.
    pub fn write_text(&self, mut indent: usize, lines: &mut Vec<String>) {
        if let Some(kind) = self.subquery {
            lines.push(format!("{:indent$}{kind}", ""));
            indent += 2;
        }
        let (arrow, inner) = if indent == 0 { ("", 2) } else { ("->  ", indent + 6) };
        let mut line = format!("{:indent$}{arrow}{}", "", self.title);
        if let Some(estimate) = self.estimate {
            line += &format!("  (rows={:.0})", estimate.rows.max(1.0));
        }
        if let Some(Measured { runs, rows, time, .. }) = self.measured {
            let time = if self.shows_time { format!(" time={}", milliseconds(time)) } else { String::new() };
            line += &format!(" (actual{time} rows={rows} loops={runs})");
        }
        lines.push(line);

        for (label, value) in &self.details {
            let items = if let Json::Array(items) = value { &items[..] } else { std::slice::from_ref(value) };
            let items: Vec<String> = items.iter().filter_map(Json::to_plain_text).collect();
            lines.push(format!("{:inner$}{label}: {}", "", items.join(", ")));
        }
        self.children.iter().for_each(|child| child.write_text(inner, lines));
    }

    /// The keys and JSON values of the node itself. As in PostgreSQL, the actual figures are averages per loop.
    fn members(&self, relationship: Option<&str>) -> Vec<(&str, String)> {
        let mut members: Vec<(&str, String)> =
            self.properties.iter().map(|(key, value)| (*key, quoted(value))).collect();
        members.extend(relationship.map(|kind| ("Parent Relationship", quoted(kind))));
        if let Some(Estimate { rows, startup, total }) = self.estimate {
            let cost = |cost: f64| format!("{:.2}", cost.min(f64::MAX));
            members.extend([
                ("Startup Cost", cost(startup)),
                ("Total Cost", cost(total)),
                ("Plan Rows", format!("{:.0}", rows.max(1.0))),
            ]);
        }
        if let Some(Measured { runs, rows, time, .. }) = self.measured {
            if self.shows_time {
                members.push(("Actual Total Time", milliseconds(time / runs.max(1) as i64)));
            }
            members.extend([
                ("Actual Rows", ((rows + runs / 2) / runs.max(1)).to_string()),
                ("Actual Loops", runs.to_string()),
            ]);
        }
        members.extend(self.details.iter().map(|(label, value)| (label.as_str(), value.to_string())));
        members
    }

    /// Appends a JSON object whose closing brace has this indentation.
    pub fn write_json(&self, relationship: Option<&str>, indent: usize, out: &mut String) {
        let line = |extra: usize| format!("\n{}", " ".repeat(indent + extra));
        for (at, (key, value)) in self.members(relationship).into_iter().enumerate() {
            *out += &format!("{}{}{}: {value}", if at == 0 { '{' } else { ',' }, line(2), quoted(key));
        }
        if !self.children.is_empty() {
            *out += &format!(",{}\"Plans\": ", line(2));
            for (at, child) in self.children.iter().enumerate() {
                let (separator, side) = if at == 0 { ('[', "Outer") } else { (',', "Inner") };
                *out += &format!("{separator}{}", line(4));
                child.write_json(child.subquery.or(Some(side)), indent + 4, out);
            }
            *out += &format!("{}]", line(2));
        }
        *out += &format!("{}}}", line(0));
    }
}
