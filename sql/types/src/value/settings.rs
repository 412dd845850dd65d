//! The values of a session's settings.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Texts by their lower-case names. A copy shares the built-in names and values, because each session and each `SET LOCAL` makes one.
#[derive(Debug, Clone, Default)]
pub struct SettingValues {
    own: BTreeMap<Cow<'static, str>, Cow<'static, str>>,
    /// The values of the settings that sessions rarely change. A copy does not pay for them.
    inherited: Option<Arc<Self>>,
}

/// Inherited values are the same throughout a session.
impl PartialEq for SettingValues {
    fn eq(&self, other: &Self) -> bool {
        self.own == other.own
    }
}

impl Eq for SettingValues {}

impl SettingValues {
    /// The value of a setting.
    pub fn get(&self, name: &str) -> Option<&str> {
        self.own.get(name).map(|value| &**value).or_else(|| self.inherited.as_ref()?.get(name))
    }

    /// Whether a setting has a value that is not inherited.
    pub fn has_own(&self, name: &str) -> bool {
        self.own.contains_key(name)
    }

    /// Takes the settings that it lacks from others.
    pub fn inherit(&mut self, from: Arc<Self>) {
        self.inherited = Some(from);
    }

    /// Adds or replaces a setting.
    pub fn insert(&mut self, name: impl Into<Cow<'static, str>>, value: impl Into<Cow<'static, str>>) {
        self.own.insert(name.into(), value.into());
    }

    /// Removes a setting, if it exists.
    pub fn remove(&mut self, name: &str) {
        self.own.remove(name);
    }

    /// All names with their values, in order, without the inherited ones.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.own.iter().map(|(name, value)| (&**name, &**value))
    }
}
