//! The options of `pgoutput`.

use super::command::{PluginOption, identifiers, is_on, two_phase};
use std::collections::BTreeSet;
use trandb_sql_catalog::definitions::subscriptions::OriginFilter;
use trandb_sql_expr::functions::invalid;
use trandb_sql_types::error::{Result, SqlError, state};

#[derive(Default)]
pub(super) struct Options {
    pub(super) publications: Vec<String>,
    pub(super) is_binary: bool,
    pub(super) sends_messages: bool,
    pub(super) origin: Option<OriginFilter>,
}

impl Options {
    pub(super) fn parse(list: &[PluginOption]) -> Result<Self> {
        let (mut options, mut seen) = (Self::default(), BTreeSet::new());
        for option in list {
            match (option.0.as_str(), option.1.as_deref().unwrap_or_default()) {
                (name, _) if !seen.insert(name) => {
                    return Err(SqlError::new(state::SYNTAX_ERROR, "conflicting or redundant options"));
                }
                ("proto_version", "1" | "2" | "3") => {}
                ("proto_version", other) => {
                    return Err(SqlError::unsupported(format!("proto_version \"{other}\"")));
                }
                ("publication_names", names) => {
                    options.publications =
                        identifiers(names).map_err(|_| invalid("invalid publication_names syntax"))?
                }
                ("binary", _) => options.is_binary = is_on(option)?,
                ("origin", value) => options.origin = Some(OriginFilter::parse(value)?),
                ("two_phase", _) if is_on(option)? => return Err(two_phase()),
                ("messages", _) => options.sends_messages = is_on(option)?,
                // They permit kinds of messages that never occur.
                ("two_phase" | "streaming", _) => _ = is_on(option)?,
                (name, _) => return Err(invalid(format!("unrecognized pgoutput option \"{name}\""))),
            }
        }
        match ["proto_version", "publication_names"].into_iter().find(|name| !seen.contains(name)) {
            Some(name) => Err(invalid(format!("the pgoutput option {name} is missing"))),
            None => Ok(options),
        }
    }
}
