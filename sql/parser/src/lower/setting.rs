//! `SET` and `RESET`, as statements and as clauses.

use super::name::words;
use super::{Lowering, unsupported_in};
use crate::ast::{SetValue, SettingChange, Statement};
use crate::cst::Node;
use crate::error::{ParseError, Result};
use squawk_parser::SyntaxKind::*;

/// The settings of PostgreSQL that a session can set to a list.
const LISTS: [&str; 7] = [
    "datestyle",
    "local_preload_libraries",
    "restrict_nonsystem_relation_kind",
    "search_path",
    "session_preload_libraries",
    "temp_tablespaces",
    "wal_consistency_checking",
];

/// Quotes a schema for `search_path`. A string with a whole list is taken as it is.
fn path_element(name: String) -> String {
    let is_plain = name.chars().all(|character| matches!(character, 'a'..='z' | '0'..='9' | '_'));
    if is_plain || name.contains([',', '"']) { name } else { format!("\"{name}\"") }
}

/// The name of a setting keeps its case, in which `SHOW` returns it.
pub(super) fn setting_name(node: Node<'_>) -> String {
    match words(node).as_str() {
        "time zone" => "TimeZone".to_owned(),
        "transaction isolation level" => "transaction_isolation".to_owned(),
        "session authorization" => "session_authorization".to_owned(),
        _ => node.tokens().map(|part| part.text().trim_matches('"')).collect(),
    }
}

impl Lowering<'_> {
    pub(super) fn set(&mut self, node: Node<'_>) -> Result<Statement> {
        let target =
            node.required(node.nodes().find(|part| !matches!(part.kind(), LOCAL_SCOPE | SESSION_SCOPE)))?;
        let (name, values) = match target.kind() {
            SET_TIME_ZONE => ("TimeZone".to_owned(), target),
            SET_SCHEMA_VALUE => ("search_path".to_owned(), target),
            SET_CONFIG => match target.exactly()? {
                [_, values] if values.kind() != TO_CONFIG_VALUE => return Err(unsupported_in("SET", values)),
                [name, values] if values.has(EQ) || values.has(TO_KW) => (setting_name(name), values),
                [name, values] => match words(name).as_str() {
                    "names" => ("client_encoding".to_owned(), values),
                    "timezone" if !self.is_strict() => ("TimeZone".to_owned(), values),
                    _ => return Err(values.syntax_error()),
                },
            },
            _ => return Err(unsupported_in("SET", target)),
        };
        Ok(Statement::Set {
            value: self.setting_value(&name, values)?,
            name,
            is_local: node.has(LOCAL_SCOPE),
        })
    }

    fn setting_value(&mut self, name: &str, values: Node<'_>) -> Result<Option<SetValue>> {
        Ok(match values.child(CAST_EXPR) {
            Some(interval) => {
                let interval = self.typed_literal(interval)?;
                let unit = interval
                    .unit
                    .filter(|unit| !unit.contains(" to ") && interval.text.trim().parse::<f64>().is_ok());
                Some(SetValue::Interval(
                    unit.map_or_else(|| interval.text.clone(), |unit| format!("{} {unit}", interval.text)),
                ))
            }
            None if values.has(DEFAULT_KW) || values.has(LOCAL_KW) => None,
            None => {
                // A name keeps its case, as the value of `application_name` or a time zone needs.
                let value = |value: Node<'_>| match value.kind() {
                    CONFIG_VALUE_NAME if !value.text().ends_with('"') => Ok(value.text().to_owned()),
                    _ => self.option_value(value),
                };
                let texts = match name.eq_ignore_ascii_case("search_path") {
                    true => values
                        .nodes()
                        .map(|schema| self.option_value(schema).map(path_element))
                        .collect::<Result<Vec<_>>>()?,
                    false => values.nodes().map(value).collect::<Result<_>>()?,
                };
                let takes_list =
                    name.starts_with("trandb.") || LISTS.iter().any(|it| it.eq_ignore_ascii_case(name));
                if texts.len() > 1 && !takes_list && self.is_strict() {
                    return Err(ParseError::new(
                        "22023",
                        format!("SET {name} takes only one argument"),
                        values.offset(),
                    ));
                }
                Some(SetValue::Text(values.required(texts.first()).map(|_| texts.join(", "))?))
            }
        })
    }

    /// Lowers `SET ROLE` or `SET SESSION AUTHORIZATION`.
    pub(super) fn set_role(&mut self, node: Node<'_>) -> Result<Statement> {
        let name = if node.kind() == SET_ROLE { "role" } else { "session_authorization" };
        let role = node.required(
            node.nodes().last().filter(|part| !matches!(part.kind(), LOCAL_SCOPE | SESSION_SCOPE)),
        )?;
        let value = match role.text().eq_ignore_ascii_case("default") {
            true => None,
            false => Some(SetValue::Text(self.option_value(role)?)),
        };
        Ok(Statement::Set { name: name.to_owned(), value, is_local: node.has(LOCAL_SCOPE) })
    }

    /// Lowers the clause of a function, a role or a database.
    pub(super) fn setting_change(&mut self, node: Node<'_>) -> Result<SettingChange> {
        if node.has(RESET_KW) {
            return Ok(SettingChange::Reset(node.nodes().next().map(setting_name)));
        }
        let [name, values] = node.exactly()?;
        let has_own_syntax = matches!(&*words(name), "time zone" | "names" | "schema" | "role");
        let name = setting_name(name);
        if values.kind() == FROM_CURRENT {
            return Ok(SettingChange::FromCurrent(name));
        }
        if values.kind() == TO_CONFIG_VALUE && !values.has(EQ) && !values.has(TO_KW) && !has_own_syntax {
            return Err(values.syntax_error());
        }
        Ok(match self.setting_value(&name, values)? {
            Some(value) => SettingChange::Set { name, value },
            None => SettingChange::Reset(Some(name)),
        })
    }
}
