//! The part of `protobuf-build` that raft-proto's build script calls, with a parser written in Rust.
//!
//! The original runs a bundled `protoc`. It has none for Apple Silicon, and rejects current versions that are installed.
//!
//! [`Builder`] is the only type: it collects the `.proto` files and generates one Rust module for each.

use protobuf_codegen_pure::Codegen;
use std::fs;
use std::path::PathBuf;

/// Generates Rust modules from `.proto` files.
#[derive(Debug, Default)]
pub struct Builder {
    inputs: Vec<PathBuf>,
    includes: Vec<String>,
}

impl Builder {
    /// A builder without inputs.
    pub fn new() -> Self {
        Self::default()
    }

    /// Takes the `.proto` files of a directory as inputs.
    ///
    /// # Panics
    /// If the directory cannot be read.
    pub fn search_dir_for_protos(&mut self, directory: &str) -> &mut Self {
        let entries = fs::read_dir(directory).expect("the directory is part of the package");
        let paths = entries.map(|entry| entry.expect("the directory can be listed").path());
        self.inputs = paths.filter(|path| path.extension().is_some_and(|ending| ending == "proto")).collect();
        self
    }

    /// Sets the directories in which imports are searched.
    pub fn includes(&mut self, directories: &[String]) -> &mut Self {
        self.includes = directories.to_vec();
        self
    }

    /// Does nothing: the parser has Google's definitions built in.
    pub fn include_google_protos(&mut self) -> &mut Self {
        self
    }

    /// Writes one module per input, and `mod.rs`, to `$OUT_DIR/protos`.
    ///
    /// # Panics
    /// If an input is invalid or a file cannot be written.
    pub fn generate(&self) {
        let out =
            PathBuf::from(std::env::var_os("OUT_DIR").expect("cargo runs the build script")).join("protos");
        fs::create_dir_all(&out).expect("the output directory is writable");
        Codegen::new()
            .out_dir(&out)
            .includes(&self.includes)
            .inputs(&self.inputs)
            .run()
            .expect("the inputs are valid");

        let names = self.inputs.iter().filter_map(|path| path.file_stem()?.to_str());
        let modules: String = names.map(|name| format!("pub mod {name};\n")).collect();
        fs::write(out.join("mod.rs"), modules).expect("the output directory is writable");
    }
}
