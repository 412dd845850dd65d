//! The cluster versions that built-in functions need. The list of version 5 is frozen.

use super::Function;
use trandb_sql_catalog::catalog::extensions::{AVAILABLE, extension_of};

/// One line per name, sorted: the name, and the argument type OIDs of each overload.
const SIGNATURES: &str = include_str!("legacy.txt");

fn overloads(name: &str) -> Option<&'static str> {
    SIGNATURES.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '))
}

/// Whether a built-in function had this name. A user's function of any other name takes precedence over a built-in one.
pub fn is_legacy_name(name: &str) -> bool {
    overloads(name).is_some()
}

/// Whether the built-in functions of this name need cluster version 7.
pub fn is_version_7_name(name: &str) -> bool {
    extension_of(name).is_some_and(|own| {
        AVAILABLE.iter().any(|extension| extension.name == own && extension.needs_data_models())
    })
}

/// The same for cluster version 11.
pub fn is_version_11_name(name: &str) -> bool {
    include_str!("version_11.txt").lines().any(|line| line == name)
        || matches!(extension_of(name), Some("hstore" | "ltree"))
}

impl Function {
    /// Whether it needs cluster version 6.
    pub fn is_extended(&self) -> bool {
        let oids: Vec<String> = self.args.iter().map(|ty| ty.oid().to_string()).collect();
        self.is_typed
            || !overloads(self.name).is_some_and(|known| known.contains(&format!("({})", oids.join(","))))
    }
}

#[cfg(test)]
mod tests {
    use crate::functions::resolve;
    use trandb_sql_types::types::Type::{Int4, Text};

    #[test]
    fn new_names_and_new_overloads_need_version_6() {
        let is_extended = |name, args| resolve(name, args).expect(name).is_extended();
        assert!(!is_extended("+", &[Int4, Int4][..]));
        assert!(is_extended("<<", &[trandb_sql_types::types::Type::Bit, Int4]));
        assert!(is_extended("regexp_like", &[Text, Text]));
    }
}
