//! The two files that prove that a subdirectory of the cold tier belongs to one data directory, and to none of its copies.
//!
//! `COLD_TIER` in the data directory names the subdirectory and a random token. `OWNER` in the subdirectory must have the same token. The
//! owner changes the token whenever it adds a run, which excludes all earlier copies. A copy that is still up to date is recognized by the
//! inode of the data directory's lock file.

use crate::datadir::{lock_inode, read_control_file, replace};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::io;
use std::path::Path;

const CLAIM: &str = "COLD_TIER";
const OWNER: &str = "OWNER";

/// The contents of `COLD_TIER`.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Claim {
    /// The subdirectory's name.
    pub(super) directory: String,
    /// The previous token and the current one. A crash may leave either in `OWNER`.
    tokens: [u64; 2],
    lock_inode: u64,
    /// The highest ID that a run ever had there. An earlier copy would take a new run with the same ID for its own.
    pub(super) last_id: u64,
}

/// The contents of `OWNER`.
#[derive(Serialize, Deserialize)]
struct Owner {
    token: u64,
}

fn read<T: DeserializeOwned>(directory: &Path, name: &str) -> io::Result<Option<T>> {
    let text = read_control_file(directory, name).map_err(io::Error::other)?;
    let damaged = |error: serde_json::Error| {
        let what = format!("{} is damaged: {error}", directory.join(name).display());
        io::Error::new(io::ErrorKind::InvalidData, what)
    };
    text.map(|text| serde_json::from_str(&text).map_err(damaged)).transpose()
}

fn write(directory: &Path, name: &str, value: &impl Serialize) -> io::Result<()> {
    replace(directory, name, &serde_json::to_vec(value)?)
}

impl Claim {
    /// None if the data directory has never had a subdirectory of its own.
    pub(super) fn read(data_dir: &Path) -> io::Result<Option<Self>> {
        read(data_dir, CLAIM)
    }

    /// Claims a new subdirectory of `cold_dir`. The data directory refers to it only once that is complete.
    pub(super) fn create(
        data_dir: &Path,
        cold_dir: &Path,
        directory: String,
        token: u64,
        last_id: u64,
    ) -> io::Result<Self> {
        let claim = Self { directory, tokens: [token; 2], lock_inode: lock_inode(data_dir)?, last_id };
        write(&cold_dir.join(&claim.directory), OWNER, &Owner { token })?;
        write(data_dir, CLAIM, &claim)?;
        Ok(claim)
    }

    /// The subdirectory's token, if it belongs to this data directory.
    pub(super) fn verify(&self, data_dir: &Path, cold_dir: &Path) -> io::Result<Option<u64>> {
        let owner: Option<Owner> = match read(&cold_dir.join(&self.directory), OWNER) {
            Err(error) if error.kind() == io::ErrorKind::InvalidData => None,
            owner => owner?,
        };
        let is_original = lock_inode(data_dir)? == self.lock_inode;
        Ok(owner.map(|owner| owner.token).filter(|token| is_original && self.tokens.contains(token)))
    }

    /// Replaces the verified token, `tokens[0]`, by `tokens[1]`.
    pub(super) fn renew(&mut self, data_dir: &Path, cold_dir: &Path, tokens: [u64; 2]) -> io::Result<()> {
        self.tokens = tokens;
        write(data_dir, CLAIM, self)?;
        write(&cold_dir.join(&self.directory), OWNER, &Owner { token: tokens[1] })
    }
}
