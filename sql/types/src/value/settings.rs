//! The values of a session's settings.

use std::borrow::Cow;
use std::collections::BTreeMap;

/// Texts by their lower-case names. A copy shares the built-in names and values, because each session and each `SET LOCAL` makes one.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SettingValues(BTreeMap<Cow<'static, str>, Cow<'static, str>>);

impl SettingValues {
    /// The value of a setting.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| &**value)
    }

    /// Adds or replaces a setting.
    pub fn insert(&mut self, name: impl Into<Cow<'static, str>>, value: impl Into<Cow<'static, str>>) {
        self.0.insert(name.into(), value.into());
    }

    /// Removes a setting, if it exists.
    pub fn remove(&mut self, name: &str) {
        self.0.remove(name);
    }

    /// All names with their values, in order.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (&**name, &**value))
    }
}
