//! Cargo keeps the crates acyclic. This does the same for the top-level modules of a crate.

use std::path::{Path, PathBuf};

fn source_files(path: PathBuf) -> Vec<PathBuf> {
    match path.read_dir() {
        Ok(entries) => entries.flat_map(|entry| source_files(entry.expect("is readable").path())).collect(),
        Err(_) => vec![path],
    }
}

#[test]
fn modules_import_only_earlier_layers() {
    for name in ["types", "catalog", "expr", "planner", "exec"] {
        let sources = Path::new(env!("CARGO_MANIFEST_DIR")).join(name).join("src");
        let overview = std::fs::read_to_string(sources.join("lib.rs")).expect("is readable");
        let layers: Vec<&str> =
            overview.lines().filter_map(|line| line.strip_prefix("//! | `")?.split('`').next()).collect();

        for path in source_files(sources.clone()).into_iter().filter(|path| !path.ends_with("lib.rs")) {
            let own =
                layers.iter().position(|layer| path.with_extension("").starts_with(sources.join(layer)));
            let later =
                &layers[own.unwrap_or_else(|| panic!("{path:?} is not in the table of lib.rs")) + 1..];
            let source = std::fs::read_to_string(&path).expect("is readable");
            for line in source.lines().filter(|line| !line.trim_start().starts_with("//")) {
                for rest in line.split("crate::").skip(1) {
                    let imported = rest.split(|next: char| !next.is_alphanumeric() && next != '_').next();
                    assert!(
                        imported.is_some_and(|name| !name.is_empty() && !later.contains(&name)),
                        "{path:?}: {line}"
                    );
                }
            }
        }
    }
}
