//! `SET`, `RESET` and `SHOW`.

use super::rules::check_read;
use super::{definitions, is_misspelled};
use crate::statement_result::{done, text_field};
use crate::{Session, StatementResult};
use trandb_sql_expr::functions::system::shown_setting;
use trandb_sql_planner::bind::Field;
use trandb_sql_types::error::{Result, SqlError, state};
use trandb_sql_types::parse::ast::SetValue;
use trandb_sql_types::value::{Interval, Value};

/// The POSIX name of the zone that is `offset` ahead of UTC.
fn zone_of_interval(offset: &str) -> Result<String> {
    let Some(Interval { months: 0, days: 0, micros }) = Interval::parse(offset) else {
        let message = format!("invalid value for parameter \"TimeZone\": \"INTERVAL '{offset}'\"");
        return Err(SqlError::new(state::INVALID_PARAMETER_VALUE, message));
    };

    let seconds = (micros / 1_000_000).unsigned_abs();
    let clock = format!("{:02}:{:02}:{:02}", seconds / 3600, seconds / 60 % 60, seconds % 60);
    let clock = clock.trim_end_matches(":00");
    Ok(if micros < 0 { format!("<-{clock}>+{clock}") } else { format!("<+{clock}>-{clock}") })
}

/// The columns of `SHOW`.
pub(crate) fn show_fields(name: &str) -> Vec<Field> {
    match name.eq_ignore_ascii_case("all") {
        true => ["name", "setting", "description"].into_iter().flat_map(text_field).collect(),
        false => text_field(definitions::find(name).map_or(name, |(known, ..)| known)),
    }
}

impl Session {
    /// Changes a setting; a local one ends with the transaction.
    pub(crate) fn change_setting(&mut self, name: &str, value: Option<&str>, is_local: bool) -> Result<()> {
        if value.is_some() && self.modes().setting(&name.to_lowercase()).is_some() {
            return Err(SqlError::unsupported(format!("SET {name}")).hint("Use SET TRANSACTION."));
        }
        self.authorize_setting(name, value)?;
        if value.is_some() && is_misspelled(name) {
            self.notices.push(("WARNING", format!("\"{name}\" is not a setting of TranDB")));
        }
        if is_local && self.open.is_none() {
            self.notices.push(("WARNING", "SET LOCAL can only be used in transaction blocks".to_owned()));
            return self.settings.clone().set(name, value).map(drop);
        }
        self.charge_setting(name, value)?;
        self.has_new_settings |= self.settings.set(name, value)?;
        match &mut self.open {
            Some(open) if !is_local => open.session_settings.set(name, value).map(drop),
            _ => Ok(()),
        }
    }

    /// Restores the session's defaults.
    pub(crate) fn reset_settings(&mut self) {
        self.settings.reset_all();
        self.settings_charge = None;
        self.has_new_settings = true;
        if let Some(open) = &mut self.open {
            open.session_settings.reset_all();
        }
    }

    pub(crate) fn set_statement(
        &mut self,
        name: &str,
        value: Option<&SetValue>,
        is_local: bool,
    ) -> Result<StatementResult> {
        let value = match value {
            None => None,
            Some(SetValue::Interval(offset)) => Some(zone_of_interval(offset)?),
            Some(SetValue::Text(text))
                if name == "TimeZone" && ["default", "local"].contains(&&*text.to_lowercase()) =>
            {
                None
            }
            Some(SetValue::Text(text)) => Some(text.clone()),
        };
        self.change_setting(name, value.as_deref(), is_local).and_then(|()| done("SET"))
    }

    pub(crate) fn show(&mut self, name: &str) -> Result<StatementResult> {
        if name.eq_ignore_ascii_case("all") {
            let rows = self.settings.shown_rows(&self.environment(self.cached_catalog()));
            return Ok(StatementResult::Rows {
                fields: show_fields(name).into(),
                rows,
                tag: "SHOW".to_owned(),
                names: None,
                taken: 0,
            });
        }
        check_read(&name.to_lowercase(), &self.authority(), &self.cached_catalog())?;
        let modes = self.modes().shown(self.settings.known().is_in_recovery);
        let Some(value) = modes.setting(&name.to_lowercase()).or_else(|| self.settings.get(name)) else {
            let message = format!("unrecognized configuration parameter \"{name}\"");
            return Err(SqlError::new(state::UNDEFINED_OBJECT, message));
        };
        Ok(StatementResult::Rows {
            fields: show_fields(name).into(),
            rows: vec![vec![Value::text(shown_setting(name, value))]],
            tag: "SHOW".to_owned(),
            names: None,
            taken: 0,
        })
    }
}
