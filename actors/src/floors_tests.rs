//! Checks that modules import only from lower layers, so that each can be read without those above it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

#[test]
fn module_imports_are_acyclic() {
    let mut imports = BTreeMap::new();
    for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("src")).unwrap() {
        let path = entry.unwrap().path();
        let module = path.file_stem().unwrap().to_str().unwrap().to_owned();
        if !is_for_tests(&path) && module != "lib" {
            imports.insert(module.clone(), imported_by(&path, &module));
        }
    }
    assert!(imports["node"].contains("context"), "imports are not found any more: {imports:?}");
    // Removes the lowest layer, the modules that import none of the remaining ones, until no module is left.
    while !imports.is_empty() {
        let standing = imports.keys().cloned().collect::<BTreeSet<_>>();
        imports.retain(|_, of| of.iter().any(|module| standing.contains(module)));
        assert!(
            imports.len() < standing.len(),
            "these modules are in an import cycle, or import one: {imports:#?}"
        );
    }
}

fn is_for_tests(path: &Path) -> bool {
    let stem = path.file_stem().unwrap().to_str().unwrap();
    stem == "testing" || stem.ends_with("_tests")
}

/// The modules of this crate that a file or directory refers to.
fn imported_by(path: &Path, module: &str) -> BTreeSet<String> {
    if is_for_tests(path) {
        return BTreeSet::new();
    }
    if path.is_dir() {
        let entries = fs::read_dir(path).unwrap();
        return entries.flat_map(|entry| imported_by(&entry.unwrap().path(), module)).collect();
    }
    let source = fs::read_to_string(path).unwrap();
    let code = source.lines().map(|line| line.split("//").next().unwrap_or_default());
    let names = code.flat_map(|line| line.split("crate::").skip(1)).map(|rest| {
        let end = rest.find(|c: char| !c.is_alphanumeric() && c != '_').unwrap_or(rest.len());
        rest[..end].to_owned()
    });
    names.filter(|name| name != module).collect()
}
