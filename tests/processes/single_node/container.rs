//! The environments of the image and of `compose.yaml` fail closed. `docker/check` runs them in containers.

use crate::backups::file;
use crate::harness::program;

fn read(name: &str) -> String {
    std::fs::read_to_string(format!("{}/../docker/{name}", env!("CARGO_MANIFEST_DIR"))).expect(name)
}

/// Validates the node's configuration with the image's variables, and further ones. Returns the error.
fn check(variables: &[(&str, &str)], flags: &[&str]) -> Result<(), String> {
    let dockerfile = read("Dockerfile");
    let image = dockerfile.rsplit("\nFROM ").next().expect("has a stage").lines();
    let mut command = program(env!("CARGO_BIN_EXE_trandb"));
    command.envs(image.filter_map(|line| line.strip_prefix("ENV ")?.split_once('=')));
    let output = command.envs(variables.iter().copied()).args(["config", "check"]).args(flags).output();
    match output.expect("runs") {
        output if output.status.success() => Ok(()),
        output => Err(String::from_utf8_lossy(&output.stderr).into_owned()),
    }
}

#[test]
fn the_image_needs_a_password_or_insecure() {
    let password = "TRANDB_AUTH__ADMIN_PASSWORD";
    assert!(check(&[], &[]).expect_err("is open").contains(password));
    assert!(check(&[(password, "")], &["--insecure"]).expect_err("is open").contains("set but empty"));
    assert_eq!(check(&[(password, "correct horse")], &[]), Ok(()));
    assert_eq!(check(&[], &["--insecure"]), Ok(()));

    let elsewhere = [(password, "correct horse"), ("TRANDB_AUTH__CLEARTEXT", "false")];
    assert!(check(&elsewhere, &[]).expect_err("has no TLS").contains("--tls-dir"));
}

#[test]
fn composed_nodes_need_both_secrets() {
    let with = |peer, admin| {
        let folder = tempfile::tempdir().expect("a folder");
        file(folder.path(), "peer", peer);
        file(folder.path(), "admin", admin);
        let compose = read("compose.yaml").replace("/run/secrets", &folder.path().display().to_string());
        let common = compose.lines().skip_while(|line| !line.starts_with("x-environment:")).skip(1);
        let variables = Vec::from_iter(common.map_while(|line| line.trim().split_once(": ")));
        assert!(variables.iter().all(|(name, _)| !name.ends_with("INSECURE")));
        check(&variables, &[])
    };
    assert_eq!(with("secret", "correct horse"), Ok(()));
    assert!(with("", "correct horse").expect_err("is open").contains("peer is empty"));
    assert!(with("secret", "").expect_err("is open").contains("admin is empty"));
}
