//! The names of the built-in functions of cluster version 5. The list is frozen.

/// Whether a built-in function had this name. A user's function of any other name takes precedence over a built-in one.
pub fn is_legacy_name(name: &str) -> bool {
    include_str!("legacy.txt").lines().any(|line| line == name)
}
