//! The password hashes and random bytes of `pgcrypto`.
//!
//! The ciphers are those of RustCrypto. The rounds run here, because a high cost takes hours and must notice a cancellation.

use super::{Environment, Function, f, int_at, invalid, local, text_at, volatile};
use base64::Engine;
use base64::alphabet::{BCRYPT, CRYPT};
use base64::engine::general_purpose::{GeneralPurpose, NO_PAD};
use blowfish::Blowfish;
use md5::{Digest, Md5};
use trandb_sql_types::budget::spend;
use trandb_sql_types::data_types::Type::{Bytea, Int4, Text};
use trandb_sql_types::error::{Result, SqlError};
use trandb_sql_types::value::Value;

const BCRYPT_BASE64: GeneralPurpose =
    GeneralPurpose::new(&BCRYPT, NO_PAD.with_decode_allow_trailing_bits(true));

/// The valid logarithms of bcrypt's number of rounds, and the default.
const COSTS: std::ops::RangeInclusive<i64> = 4..=31;
const DEFAULT_COST: i64 = 6;

const MD5_ROUNDS: i64 = 1000;

/// The bytes of a password that bcrypt reads.
const KEY_BYTES_MAX: usize = 72;

const RANDOM_BYTES_MAX: i64 = 1024;

const EXTERNAL_ROUTINE_INVOCATION_EXCEPTION: &str = "39000";

fn random_bytes(count: usize, environment: &Environment) -> Result<Vec<u8>> {
    let words = (0..count.div_ceil(8)).map(|_| environment.secure_random().map(u64::to_le_bytes));
    Ok(words.collect::<Result<Vec<_>>>()?.concat()[..count].to_vec())
}

fn des() -> SqlError {
    SqlError::unsupported("a password hash with DES").hint("Use gen_salt('bf').")
}

fn gen_salt(args: &[Value], environment: &Environment) -> Result<Value> {
    let count = int_at(args, 1);
    Ok(Value::text(match (&*text_at(args, 0).to_lowercase(), count) {
        ("bf", _) if count == 0 || COSTS.contains(&count) => {
            let cost = if count == 0 { DEFAULT_COST } else { count };
            format!("$2a${cost:02}${}", BCRYPT_BASE64.encode(random_bytes(16, environment)?))
        }
        ("md5", 0 | MD5_ROUNDS) => {
            format!("$1${}", GeneralPurpose::new(&CRYPT, NO_PAD).encode(random_bytes(6, environment)?))
        }
        ("bf" | "md5", _) => return Err(invalid("gen_salt: Incorrect number of rounds")),
        ("des" | "xdes", _) => return Err(des()),
        _ => return Err(invalid("gen_salt: Unknown salt algorithm")),
    }))
}

/// `setting` follows `$2a$`: the cost, a dollar sign and the salt.
fn bcrypt(password: &[u8], setting: &str) -> Result<String> {
    let parts = || {
        let (cost, rest) =
            setting.split_once('$').filter(|(cost, _)| cost.len() == 2 && !cost.starts_with('+'))?;
        let cost = cost.parse().ok().filter(|cost| COSTS.contains(cost))?;
        Some((cost, BCRYPT_BASE64.decode(rest.get(..22)?).ok()?))
    };
    let (cost, salt): (i64, _) = parts().ok_or_else(|| invalid("invalid salt"))?;
    let key: Vec<u8> = password.iter().copied().chain([0]).take(KEY_BYTES_MAX).collect();

    let mut cipher = Blowfish::bc_init_state();
    cipher.salted_expand_key(&salt, &key);
    for _ in 0..1_u64 << cost {
        spend(2 * size_of::<Blowfish>())?;
        cipher.bc_expand_key(&key);
        cipher.bc_expand_key(&salt);
    }
    let mut hash = Vec::new();
    for block in b"OrpheanBeholderScryDoubt".as_chunks::<4>().0.as_chunks::<2>().0 {
        let encrypted = (0..64).fold(block.map(u32::from_be_bytes), |words, _| cipher.bc_encrypt(words));
        hash.extend(encrypted.into_iter().flat_map(u32::to_be_bytes));
    }
    Ok(format!("$2a${cost:02}${}{}", BCRYPT_BASE64.encode(&salt), BCRYPT_BASE64.encode(&hash[..23])))
}

/// `setting` follows `$1$`, and begins with the salt.
fn md5_crypt(password: &[u8], setting: &str) -> Result<String> {
    let salt = setting.split('$').next().unwrap_or_default();
    let salt = &salt[..salt.floor_char_boundary(8)];
    let inner = Md5::digest([password, salt.as_bytes(), password].concat());
    let mut first = [password, b"$1$", salt.as_bytes()].concat();
    first.extend(inner.iter().cycle().take(password.len()));
    let halves = std::iter::successors(Some(password.len()), |length| Some(length / 2));
    first.extend(halves.take_while(|length| *length > 0).map(|length| [password[0], 0][length % 2]));

    let mut digest = Md5::digest(first);
    for round in 0..MD5_ROUNDS {
        spend(3 * password.len())?;
        let ends = if round % 2 == 1 { [password, &digest[..]] } else { [&digest[..], password] };
        let unless_divisible = |divisor, part| if round % divisor == 0 { &[][..] } else { part };
        let parts = [ends[0], unless_divisible(3, salt.as_bytes()), unless_divisible(7, password), ends[1]];
        digest = Md5::digest(parts.concat());
    }

    let groups: [&[usize]; 6] = [&[0, 6, 12], &[1, 7, 13], &[2, 8, 14], &[3, 9, 15], &[4, 10, 5], &[11]];
    let letters = groups.into_iter().flat_map(|group| {
        let bits = group.iter().fold(0, |bits, at| bits << 8 | usize::from(digest[*at]));
        (0..=group.len()).map(move |at| char::from(CRYPT.as_str().as_bytes()[bits >> (6 * at) & 63]))
    });
    Ok(format!("$1${salt}${}", String::from_iter(letters)))
}

fn crypt(args: &[Value], _: &Environment) -> Result<Value> {
    let (password, setting) = (text_at(args, 0).as_bytes(), text_at(args, 1));
    let hash = match setting.split_at_checked(if setting.starts_with("$2") { 4 } else { 3 }) {
        Some(("$2a$", rest)) => bcrypt(password, rest)?,
        Some(("$1$", rest)) => md5_crypt(password, rest)?,
        _ if setting.len() < 2 => return Err(invalid("invalid salt")),
        Some(("$2x$", _)) => return Err(SqlError::unsupported("the bcrypt variant $2x$")),
        _ => return Err(des()),
    };
    Ok(Value::text(hash))
}

fn gen_random_bytes(args: &[Value], environment: &Environment) -> Result<Value> {
    match int_at(args, 0) {
        count @ 1..=RANDOM_BYTES_MAX => Ok(Value::Bytes(random_bytes(count as usize, environment)?.into())),
        _ => Err(SqlError::new(EXTERNAL_ROUTINE_INVOCATION_EXCEPTION, "Length not in range")),
    }
}

pub(super) const FUNCTIONS: &[Function] = &[
    local(f("crypt", &[Text, Text], Text, crypt)),
    volatile(f("gen_salt", &[Text], Text, gen_salt)),
    volatile(f("gen_salt", &[Text, Int4], Text, gen_salt)),
    volatile(f("gen_random_bytes", &[Int4], Bytea, gen_random_bytes)),
];
