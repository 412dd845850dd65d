//! Embeds the git commit in the programs, and lays out the node's code.

use std::process::Command;

/// The output of a git command, if git and a repository are available.
fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok().filter(|output| output.status.success())?;
    let text = String::from_utf8(output.stdout).ok()?;
    Some(text.trim().to_owned()).filter(|text| !text.is_empty())
}

/// Lays out the code so that ordinary requests miss less in the processor's caches.
fn lay_out_code() {
    let variable = |name: &str| std::env::var(name).unwrap_or_default();
    // GNU ld does not accept these options. Only this target has another default linker.
    let flags = variable("CARGO_ENCODED_RUSTFLAGS");
    let is_default_linker =
        !flags.contains("fuse-ld") && !flags.contains("linker") && variable("RUSTC_LINKER").is_empty();
    if variable("PROFILE") == "release"
        && variable("TARGET") == "x86_64-unknown-linux-gnu"
        && is_default_linker
    {
        // The functions that are hot in the profile stay together.
        println!("cargo::rustc-link-arg-bin=trandb-node=-Wl,-z,keep-text-section-prefix");
        // Each crate has its own copy of a generic function, and the linker folds identical ones.
        println!("cargo::rustc-link-arg-bin=trandb-node=-Wl,--icf=all");
    }
}

fn main() {
    if std::env::var("CARGO_CFG_TARGET_OS").is_ok_and(|system| system == "linux") {
        println!("cargo::rustc-link-arg-bin=trandb-node=-Wl,-z,max-page-size=0x200000");
        lay_out_code();
    }
    // A build without git, in a container say, can name the commit itself.
    let commit = std::env::var("TRANDB_COMMIT").ok().or_else(|| git(&["rev-parse", "--short=12", "HEAD"]));
    println!("cargo::rustc-env=TRANDB_COMMIT={}", commit.as_deref().unwrap_or("unknown"));
    println!("cargo::rerun-if-env-changed=TRANDB_COMMIT");
    println!("cargo::rerun-if-changed=build.rs");
    // The log changes with each commit and each checkout, HEAD itself only with the latter.
    if let Some(log) = git(&["rev-parse", "--git-path", "logs/HEAD"]) {
        println!("cargo::rerun-if-changed={log}");
    }
}
