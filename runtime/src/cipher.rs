//! Encryption at rest, for log entries and checkpoints.
//!
//! ```text
//! storage.key ──▶ unwraps the data keys in KEYS ──▶ a sealing key, derived with a random salt ──▶ encrypts records
//! ```
//!
//! Each sealed record names its data key and salt, so all data ever written stays readable. A new salt is chosen at each start, and before
//! a sealing key reaches the usage limits of AES-GCM. The n-th record under a sealing key has the nonce n, so no nonce is used twice with
//! one key. An attacker with the disk but without `storage.key` learns the amount of data, its partition, and when it was written.
//!
//! When `storage.key` changes, `storage.old_key` unwraps the data keys one last time. They are wrapped with the new key, and later writes
//! use a new data key. Each data key has one algorithm, so a change of `storage.cipher` adds a data key too.
//!
//! A wrapped key of format 1 is 32 bytes for AES-256-GCM. Format 2 appends the format's number and the algorithm's.

use crate::datadir::replace;
use crate::mac::mac;
use crate::random::Random;
use ring::aead::{AES_256_GCM, Aad, CHACHA20_POLY1305, LessSafeKey, Nonce, UnboundKey};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};
use std::{fs, io};

/// The file in the data directory that holds the data keys.
const FILE: &str = "KEYS";

/// The minimum length of `storage.key`. `openssl rand -hex 32` generates a suitable key.
pub const KEY_CHARACTERS_MIN: usize = 32;

type Key = [u8; 32];
type Salt = [u8; 16];

/// The size of a sealed record's header: the data key's number, the salt and the nonce.
const HEAD_BYTES: usize = 1 + 16 + 8;

/// Records under one sealing key. RFC 8446, section 5.5, allows AES-GCM 2^24.5 records of 16 KiB.
const RECORDS_PER_KEY_MAX: u64 = 1 << 23;

/// Bytes under one sealing key, since records can be far larger than those of TLS.
const BYTES_PER_KEY_MAX: u64 = RECORDS_PER_KEY_MAX * (16 << 10);

/// An authenticated cipher. Keys, nonces and tags have the same sizes in both.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Algorithm {
    /// The faster one on processors with AES instructions.
    #[default]
    #[serde(rename = "aes-256-gcm")]
    Aes256Gcm,
    /// The faster one without them.
    #[serde(rename = "chacha20-poly1305")]
    ChaCha20Poly1305,
}

impl Algorithm {
    /// The bytes that follow a wrapped key.
    fn suffix(self) -> &'static [u8] {
        match self {
            Self::Aes256Gcm => &[],
            Self::ChaCha20Poly1305 => &[2, 1],
        }
    }

    fn with_key(self, key: &Key) -> LessSafeKey {
        let algorithm = match self {
            Self::Aes256Gcm => &AES_256_GCM,
            Self::ChaCha20Poly1305 => &CHACHA20_POLY1305,
        };
        LessSafeKey::new(UnboundKey::new(algorithm, key).expect("keys have the right length"))
    }
}

#[derive(Clone)]
struct DataKey {
    key: Key,
    algorithm: Algorithm,
}

impl DataKey {
    fn random(algorithm: Algorithm, random: &Random) -> Self {
        let mut key = [0; 32];
        random.fill(&mut key);
        Self { key, algorithm }
    }
}

/// Why a directory cannot be read.
#[derive(Debug, thiserror::Error)]
pub enum CipherError {
    /// The directory is encrypted, but no key is configured.
    #[error("{} is encrypted: storage.key_file must name the file with its key", .0.display())]
    KeyMissing(PathBuf),
    /// The directory is encrypted with a different key.
    #[error("{} is encrypted with another key than storage.key", .0.display())]
    KeyWrong(PathBuf),
    /// The directory contains unencrypted data.
    #[error(
        "{} was created without encryption and would still hold plaintext data: start with an empty directory, which is rebuilt from the other nodes. \
        If it was encrypted, put its file KEYS back",
        .0.display()
    )]
    Plain(PathBuf),
    /// The file with the data keys cannot be read, written or parsed.
    #[error("{}: {error}", path.display())]
    Io {
        /// The file's path.
        path: PathBuf,
        /// The cause.
        error: io::Error,
    },
}

/// The data keys, each sealed with `storage.key`.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Wrapped {
    keys: Vec<Vec<u8>>,
}

/// See the [module](self).
pub struct Cipher {
    /// Indexed by key number, from zero.
    keys: Vec<DataKey>,
    sealing: Mutex<Sealing>,
    /// A cache of the sealing keys used for decryption, by data key and salt.
    opening: Mutex<BTreeMap<(usize, Salt), Arc<LessSafeKey>>>,
}

/// The current sealing key and its usage counters.
struct Sealing {
    salt: Salt,
    key: Arc<LessSafeKey>,
    records: u64,
    bytes: u64,
}

impl Sealing {
    fn new(data: &DataKey, salt: Salt) -> Self {
        Self { salt, key: sealing_key(data, &salt), records: 0, bytes: 0 }
    }
}

fn sealing_key(data: &DataKey, salt: &Salt) -> Arc<LessSafeKey> {
    Arc::new(data.algorithm.with_key(&mac(&data.key, &[b"start", salt])))
}

fn nonce(number: u64) -> Nonce {
    let mut nonce = [0; 12];
    nonce[4..].copy_from_slice(&number.to_be_bytes());
    Nonce::assume_unique_for_key(nonce)
}

/// Encrypts a data key with a single-use key, which is derived from the master key and a random salt.
fn wrap(master: &Key, data: &DataKey, random: &Random) -> Vec<u8> {
    let mut salt: Salt = [0; 16];
    random.fill(&mut salt);
    let mut sealed = [&data.key[..], data.algorithm.suffix()].concat();
    let key = Algorithm::Aes256Gcm.with_key(&mac(master, &[b"wrap", &salt]));
    key.seal_in_place_append_tag(nonce(0), Aad::empty(), &mut sealed).expect("it is short");
    [&salt[..], &sealed].concat()
}

fn unwrap(master: &Key, wrapped: &[u8]) -> Option<DataKey> {
    let (salt, sealed) = wrapped.split_first_chunk::<16>()?;
    let mut sealed = sealed.to_vec();
    let key = Algorithm::Aes256Gcm.with_key(&mac(master, &[b"wrap", salt]));
    let (&key, suffix) = key.open_in_place(nonce(0), Aad::empty(), &mut sealed).ok()?.split_first_chunk()?;
    let algorithm =
        [Algorithm::Aes256Gcm, Algorithm::ChaCha20Poly1305].into_iter().find(|it| it.suffix() == suffix)?;
    Some(DataKey { key, algorithm })
}

impl Cipher {
    /// Opens the cipher of a data directory, or returns `None` if it is not encrypted. `is_new` means that the directory has no data.
    ///
    /// # Errors
    /// [`CipherError`] if the key does not match the directory.
    pub fn of(
        directory: &Path,
        key: &str,
        old_key: &str,
        algorithm: Algorithm,
        is_new: bool,
        random: &Random,
    ) -> Result<Option<Arc<Self>>, CipherError> {
        let path = directory.join(FILE);
        let failed = |error| CipherError::Io { path: path.clone(), error };
        let wrapped: Option<Wrapped> = match fs::read(&path) {
            Ok(bytes) => Some(serde_json::from_slice(&bytes).map_err(|error| failed(error.into()))?),
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            Err(error) => return Err(failed(error)),
        };
        if key.is_empty() {
            return if wrapped.is_some() { Err(CipherError::KeyMissing(directory.into())) } else { Ok(None) };
        }
        if wrapped.is_none() && !is_new {
            return Err(CipherError::Plain(directory.into()));
        }
        let master = |key: &str| mac(key.as_bytes(), &[b"TranDB storage.key"]);
        let wrapped = wrapped.unwrap_or_default();
        let opened = |key: &str| -> Option<Vec<DataKey>> {
            let master = master(key);
            wrapped.keys.iter().map(|wrapped| unwrap(&master, wrapped)).collect()
        };
        let (mut keys, is_current) = match (opened(key), opened(old_key)) {
            (Some(keys), _) => (keys, true),
            (None, Some(keys)) => (keys, false),
            (None, None) => return Err(CipherError::KeyWrong(directory.into())),
        };
        let is_changed = keys.last().is_none_or(|last| last.algorithm != algorithm);
        if !is_current || is_changed {
            keys.push(DataKey::random(algorithm, random));
            let wrapped =
                Wrapped { keys: keys.iter().map(|data| wrap(&master(key), data, random)).collect() };
            let text = serde_json::to_vec(&wrapped).map_err(|error| failed(error.into()))?;
            replace(directory, FILE, &text).map_err(failed)?;
            tracing::info!(keys = keys.len(), ?algorithm, "data is encrypted with a new key from now on");
        }
        Ok(Some(Arc::new(Self::new(keys, random))))
    }

    fn new(keys: Vec<DataKey>, random: &Random) -> Self {
        let mut salt = [0; 16];
        random.fill(&mut salt);
        let sealing = Mutex::new(Sealing::new(keys.last().expect("there is one"), salt));
        Self { keys, sealing, opening: Mutex::default() }
    }

    /// Returns the key, its salt and an unused nonce for a record of size `bytes`.
    fn next_nonce(&self, bytes: u64) -> (Arc<LessSafeKey>, Salt, u64) {
        let mut sealing = self.sealing.lock().unwrap_or_else(PoisonError::into_inner);
        if sealing.records >= RECORDS_PER_KEY_MAX || sealing.bytes + bytes > BYTES_PER_KEY_MAX {
            let data = self.keys.last().expect("there is one");
            let salt = mac(&data.key, &[b"next", &sealing.salt]);
            *sealing = Sealing::new(data, salt[..16].try_into().expect("there are 32"));
        }
        sealing.records += 1;
        sealing.bytes += bytes;
        (sealing.key.clone(), sealing.salt, sealing.records - 1)
    }

    /// Creates a cipher with a random key that is never stored.
    pub(crate) fn temporary(random: &Random) -> Self {
        Self::new(vec![DataKey::random(Algorithm::default(), random)], random)
    }

    /// Encrypts `plain`, and prepends `head` unencrypted. The associated data `aad` is not stored, and must be the same for decryption.
    pub fn seal(&self, head: &[u8], aad: &[u8], plain: &[u8]) -> Vec<u8> {
        let (sealing, salt, number) = self.next_nonce(plain.len() as u64);
        // Only the low byte of the data key's number is stored.
        let key = (self.keys.len() - 1) as u8;
        let mut sealed = Vec::with_capacity(head.len() + HEAD_BYTES + plain.len() + AES_256_GCM.tag_len());
        sealed.extend_from_slice(head);
        sealed.push(key);
        sealed.extend_from_slice(&salt);
        sealed.extend_from_slice(&number.to_be_bytes());
        let from = sealed.len();
        sealed.extend_from_slice(plain);
        let tag = sealing.seal_in_place_separate_tag(nonce(number), Aad::from(aad), &mut sealed[from..]);
        sealed.extend_from_slice(tag.expect("records are below the cipher's size limit").as_ref());
        sealed
    }

    /// Decrypts the output of [`Self::seal`], without its `head`.
    ///
    /// # Errors
    /// A message if the data fails authentication.
    pub fn open(&self, aad: &[u8], sealed: &[u8]) -> Result<Vec<u8>, String> {
        let damaged = || "encrypted data is corrupt or misplaced".to_owned();
        let (head, rest) = sealed.split_first_chunk::<HEAD_BYTES>().ok_or_else(damaged)?;
        let number = head[0];
        let salt: Salt = head[1..17].try_into().expect("16 bytes");
        let count = u64::from_be_bytes(head[17..].try_into().expect("8 bytes"));

        // From the 257th data key on, several share a low byte. The authentication tag identifies the right one.
        for (number, data) in self.keys.iter().enumerate().skip(number.into()).step_by(256).rev() {
            let mut opening = self.opening.lock().unwrap_or_else(PoisonError::into_inner);
            let key = opening.entry((number, salt)).or_insert_with(|| sealing_key(data, &salt)).clone();
            drop(opening);
            let mut plain = rest.to_vec();
            if let Ok(length) =
                key.open_in_place(nonce(count), Aad::from(aad), &mut plain).map(|plain| plain.len())
            {
                plain.truncate(length);
                return Ok(plain);
            }
        }
        Err(damaged())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "0123456789abcdef0123456789abcdef";
    const OTHER: &str = "fedcba9876543210fedcba9876543210";

    fn open(directory: &Path, key: &str, old_key: &str, is_new: bool) -> Result<Option<Arc<Cipher>>, String> {
        Cipher::of(directory, key, old_key, Algorithm::default(), is_new, &Random::seeded(7))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn sealed_data_stays_readable_after_key_rotation() {
        let folder = tempfile::tempdir().expect("a folder");
        let first = open(folder.path(), KEY, "", true).expect("new").expect("encrypted");
        let sealed = first.seal(b"", b"here", b"a secret");
        assert!(!sealed.windows(6).any(|part| part == b"secret"));
        assert_ne!(sealed, first.seal(b"", b"here", b"a secret"), "no nonce is used twice");
        let second = open(folder.path(), OTHER, KEY, false).expect("the old one opens").expect("encrypted");
        assert_eq!(second.keys.len(), 2);
        let third = open(folder.path(), OTHER, "", false).expect("the new one opens").expect("encrypted");
        for cipher in [&first, &second, &third] {
            assert_eq!(cipher.open(b"here", &sealed).as_deref(), Ok(&b"a secret"[..]));
            assert!(cipher.open(b"there", &sealed).is_err());
            assert!(cipher.open(b"here", &sealed[..sealed.len() - 1]).is_err());
        }
        assert_eq!(third.open(b"", &second.seal(b"", b"", b"later")).as_deref(), Ok(&b"later"[..]));
    }

    #[test]
    fn changing_the_algorithm_adds_a_data_key() {
        use Algorithm::{Aes256Gcm, ChaCha20Poly1305};
        let (folder, random) = (tempfile::tempdir().expect("a folder"), Random::seeded(7));
        let directory = crate::datadir::DataDir::open(folder.path(), || 1).expect("is created");
        let open = |algorithm, is_new| Cipher::of(directory.path(), KEY, "", algorithm, is_new, &random);
        let mut sealed =
            vec![open(Aes256Gcm, true).expect("is new").expect("encrypted").seal(b"", b"", b"a secret")];
        for (algorithm, used, keys) in [
            (ChaCha20Poly1305, &CHACHA20_POLY1305, 2),
            (ChaCha20Poly1305, &CHACHA20_POLY1305, 2),
            (Aes256Gcm, &AES_256_GCM, 3),
        ] {
            let cipher = open(algorithm, false).expect("opens").expect("encrypted");
            assert_eq!((cipher.next_nonce(0).0.algorithm(), cipher.keys.len()), (used, keys));
            sealed.push(cipher.seal(b"", b"", b"a secret"));
            assert!(sealed.iter().all(|record| cipher.open(b"", record).as_deref() == Ok(b"a secret")));
        }
    }

    #[test]
    fn data_stays_readable_beyond_256_rotations() {
        let keys: Vec<DataKey> = (0..600_u32)
            .map(|number| DataKey::random(Algorithm::default(), &Random::seeded(number.into())))
            .collect();
        let after = |count: usize| Cipher::new(keys[..count].to_vec(), &Random::seeded(7));
        for count in [1, 2, 256, 257, 258, 513, 600] {
            let sealed = after(count).seal(b"", b"here", b"a secret");
            for reader in [after(count), after(600)] {
                assert_eq!(reader.open(b"here", &sealed).as_deref(), Ok(&b"a secret"[..]), "key {count}");
            }
        }
    }

    #[test]
    fn a_sealing_key_is_replaced_at_its_usage_limits() {
        for (records, bytes) in [(RECORDS_PER_KEY_MAX - 1, 0), (0, BYTES_PER_KEY_MAX - 8)] {
            let cipher = Cipher::temporary(&Random::seeded(7));
            let mut sealing = cipher.sealing.lock().expect("is free");
            (sealing.records, sealing.bytes) = (records, bytes);
            drop(sealing);
            let sealed = [(); 3].map(|()| cipher.seal(b"", b"", b"a secret"));
            let [last, first, second] = sealed.each_ref().map(|sealed| &sealed[1..17]);
            assert!(last != first && first == second, "one new salt");
            for sealed in &sealed {
                assert_eq!(cipher.open(b"", sealed).as_deref(), Ok(&b"a secret"[..]));
            }
        }
    }

    #[test]
    fn a_directory_is_refused_without_its_key() {
        let folder = tempfile::tempdir().expect("a folder");
        let message = |result: Result<Option<Arc<Cipher>>, String>| result.err().expect("refused");
        assert!(open(folder.path(), "", "", true).expect("plain").is_none());
        assert!(message(open(folder.path(), KEY, "", false)).contains("created without encryption"));
        open(folder.path(), KEY, "", true).expect("new");
        assert!(message(open(folder.path(), "", "", false)).contains("storage.key_file must name"));
        assert!(message(open(folder.path(), OTHER, "", false)).contains("another key"));
    }
}
