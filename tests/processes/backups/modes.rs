//! The modes of the files that a node creates.

use super::try_cli;
use crate::harness::{Node, Ports};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

/// Checks the modes of everything below a directory, and returns the number of files.
fn private_files(directory: &Path) -> usize {
    let check = |entry: std::fs::DirEntry| {
        // The node may delete a file meanwhile.
        let Ok(metadata) = entry.metadata() else { return 0 };
        let expected = if metadata.is_dir() { 0o700 } else { 0o600 };
        assert_eq!(metadata.permissions().mode() & 0o777, expected, "{:?}", entry.path());
        if metadata.is_dir() { private_files(&entry.path()) } else { 1 }
    };
    std::fs::read_dir(directory).into_iter().flatten().flatten().map(check).sum()
}

#[test]
#[ignore = "ci"]
fn backups_and_data_are_private_whatever_the_umask() {
    let folder = tempfile::tempdir().expect("a folder");
    let wrapper = ["sh", "-c", "umask 0; exec \"$@\"", "sh"].map(str::to_owned).into();
    let arguments = ["--partitions", "1"].map(str::to_owned);
    let mut node = Node::start_by(wrapper, folder.path(), Ports::free(1).remove(0), &arguments, Vec::new());
    node.wait_ready();
    let backups = folder.path().join("backups");
    std::fs::create_dir(&backups).expect("is created");

    for command in ["put card 4111", &format!("backup create {}", backups.display())] {
        try_cli(&node.ports.native, command).expect(command);
    }
    assert!(private_files(&backups) >= 4 && private_files(&node.data_dir()) >= 3);
}
