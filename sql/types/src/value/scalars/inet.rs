//! `inet` and `cidr`.

use crate::data_types::Type;
use crate::error::{Result, SqlError, state};
use crate::value::{Scalar, binary, text};
use std::net::{Ipv4Addr, Ipv6Addr};

/// The address families of the binary format.
const IPV4: u8 = 2;
const IPV6: u8 = 3;

/// An IP address with the length of its netmask.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Address {
    /// 32 or 128.
    pub width: u8,
    pub number: u128,
    pub prefix: u8,
}

/// An `inet` value.
#[derive(Debug)]
pub struct Inet(pub Address);

/// A `cidr` value: the bits to the right of its netmask are zero.
#[derive(Debug)]
pub struct Cidr(pub Address);

fn decimal(digits: &str) -> Option<u8> {
    digits.parse().ok().filter(|_| !digits.starts_with('+'))
}

impl Address {
    /// The greatest address of its family.
    pub fn all_ones(self) -> u128 {
        u128::MAX >> (128 - self.width)
    }

    pub fn host_mask(self) -> u128 {
        self.all_ones().unbounded_shr(self.prefix.into())
    }

    pub fn network(self) -> Self {
        Self { number: self.number & !self.host_mask(), ..self }
    }

    /// The text without the netmask.
    pub fn host(self) -> String {
        let low = Ipv4Addr::from(self.number as u32);
        match (self.width, self.number) {
            (32, _) => low.to_string(),
            (_, 0x1_0000..=0xffff_ffff) => format!("::{low}"),
            _ => Ipv6Addr::from(self.number).to_string(),
        }
    }

    /// The text with the netmask.
    pub fn full_text(self) -> String {
        format!("{}/{}", self.host(), self.prefix)
    }

    fn parse(text: &str, ty: Type) -> Option<Self> {
        let (host, prefix) = match text.split_once('/') {
            Some((host, prefix)) => (host, Some(decimal(prefix)?)),
            None => (text, None),
        };
        let address = match host.contains(':') {
            true => Self {
                width: 128,
                number: host.parse::<Ipv6Addr>().ok()?.into(),
                prefix: prefix.unwrap_or(128),
            },
            false => Self::parse_ipv4(host, prefix, ty)?,
        };
        (address.prefix <= address.width).then_some(address)
    }

    /// Trailing octets may be omitted. A `cidr` without a netmask gets that of its address class.
    fn parse_ipv4(host: &str, prefix: Option<u8>, ty: Type) -> Option<Self> {
        let (mut octets, mut written) = ([0; 4], 0);
        for (at, digits) in host.split('.').enumerate() {
            *octets.get_mut(at)? = decimal(digits)?;
            written += 8;
        }

        let prefix = match (ty, prefix, octets[0]) {
            (Type::Inet, ..) => Some(prefix.unwrap_or(32)).filter(|prefix| prefix / 8 <= written / 8)?,
            (_, Some(prefix), _) => prefix,
            (_, _, 224) if written == 8 => 4,
            (_, _, 0..128 | 224..240) => written,
            (_, _, 128..192) => written.max(16),
            (_, _, 192..224) => written.max(24),
            _ => 32,
        };
        Some(Self { width: 32, number: u32::from_be_bytes(octets).into(), prefix })
    }

    fn read(bytes: &[u8]) -> Option<Self> {
        let (width, prefix, number) = match *bytes {
            [IPV4, prefix, _, 4, ref rest @ ..] => {
                (32, prefix, u32::from_be_bytes(rest.try_into().ok()?).into())
            }
            [IPV6, prefix, _, 16, ref rest @ ..] => (128, prefix, u128::from_be_bytes(rest.try_into().ok()?)),
            _ => return None,
        };
        (prefix <= width).then_some(Self { width, number, prefix })
    }

    fn write_number(self, out: &mut Vec<u8>) {
        out.extend(&self.number.to_be_bytes()[16 - usize::from(self.width / 8)..]);
    }

    fn write(self, ty: Type, out: &mut Vec<u8>) {
        out.extend([
            if self.width == 32 { IPV4 } else { IPV6 },
            self.prefix,
            u8::from(ty == Type::Cidr),
            self.width / 8,
        ]);
        self.write_number(out);
    }

    fn write_key(self, out: &mut Vec<u8>) {
        out.push(self.width);
        self.network().write_number(out);
        out.push(self.prefix);
        self.write_number(out);
    }
}

impl Scalar for Inet {
    const TYPE: Type = Type::Inet;

    fn parse(text: &str) -> Result<Self> {
        Address::parse(text, Self::TYPE).map(Self).ok_or_else(|| text::invalid(text, Self::TYPE))
    }

    fn text(&self) -> String {
        if self.0.prefix == self.0.width { self.0.host() } else { self.0.full_text() }
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        Address::read(bytes).map(Self).ok_or_else(|| binary::invalid(Self::TYPE))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        self.0.write(Self::TYPE, out);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.0.write_key(out);
    }
}

impl Scalar for Cidr {
    const TYPE: Type = Type::Cidr;

    fn parse(text: &str) -> Result<Self> {
        let address = Address::parse(text, Self::TYPE).ok_or_else(|| text::invalid(text, Self::TYPE))?;
        if address != address.network() {
            return Err(SqlError::new(
                state::INVALID_TEXT_REPRESENTATION,
                format!("invalid cidr value: \"{text}\""),
            )
            .detail("Value has bits set to right of mask."));
        }
        Ok(Self(address))
    }

    fn text(&self) -> String {
        self.0.full_text()
    }

    fn read_binary(bytes: &[u8]) -> Result<Self> {
        Address::read(bytes)
            .filter(|address| *address == address.network())
            .map(Self)
            .ok_or_else(|| binary::invalid(Self::TYPE))
    }

    fn write_binary(&self, out: &mut Vec<u8>) {
        self.0.write(Self::TYPE, out);
    }

    fn write_key(&self, out: &mut Vec<u8>) {
        self.0.write_key(out);
    }
}
