//! The syntax of `node.log_level`.

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Stricter than `RUST_LOG`, in which a misspelled level names a module and has no effect.
pub(super) fn check_log_level(text: &str) -> Result<(), String> {
    let is_level = |word: &str| LEVELS.iter().any(|level| level.eq_ignore_ascii_case(word));
    let is_module = |word: &str| {
        !word.is_empty() && word.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"_:".contains(&byte))
    };
    let is_valid = |directive: &&str| match directive.split_once('=') {
        Some((module, level)) => is_module(module) && is_level(level),
        None => is_level(directive),
    };
    match text.split(',').find(|directive| !text.is_empty() && !is_valid(directive)) {
        Some(wrong) => Err(format!("{wrong:?} is neither a level ({}) nor module=level", LEVELS.join(", "))),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_levels_and_modules_with_levels_are_valid() {
        for valid in ["", "debug", "WARN", "info,trandb_actors::jobs=trace"] {
            assert_eq!(check_log_level(valid), Ok(()), "{valid}");
        }
        for invalid in ["verbose", "info,", "=info", "trandb=", "trandb=loud", "info, debug", "[span]=info"] {
            assert!(check_log_level(invalid).is_err(), "{invalid}");
        }
    }
}
