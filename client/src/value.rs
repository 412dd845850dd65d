//! Typed values. Numbers and booleans are stored as text, so `increment` and other clients can use them.

use crate::Error;
use crate::client::{Client, Written};
use crate::txn::Txn;
use bytes::Bytes;

/// A type that [`Client::set`] can store.
pub trait ToValue {
    /// Encodes the value.
    fn to_value(&self) -> Bytes;
}

/// A type that [`Client::get_as`] can return.
pub trait FromValue: Sized {
    /// Decodes a stored value.
    ///
    /// # Errors
    /// `invalid` if it is not of this type.
    fn from_value(value: Bytes) -> Result<Self, Error>;
}

impl<T: ToValue + ?Sized> ToValue for &T {
    fn to_value(&self) -> Bytes {
        (**self).to_value()
    }
}

impl FromValue for Vec<u8> {
    fn from_value(value: Bytes) -> Result<Self, Error> {
        Ok(value.into())
    }
}

macro_rules! as_bytes {
    ($($type:ty),*) => {$(
        impl ToValue for $type {
            fn to_value(&self) -> Bytes {
                Bytes::copy_from_slice(self.as_ref())
            }
        }
    )*};
}

macro_rules! as_text {
    ($($type:ty),*) => {$(
        impl ToValue for $type {
            fn to_value(&self) -> Bytes {
                self.to_string().into()
            }
        }

        impl FromValue for $type {
            fn from_value(value: Bytes) -> Result<Self, Error> {
                let parsed = str::from_utf8(&value).ok().and_then(|text| text.parse().ok());
                parsed.ok_or_else(|| Error::invalid(concat!("the value is not a valid ", stringify!($type))))
            }
        }
    )*};
}

as_bytes!(str, [u8], Vec<u8>);
as_text!(String, bool, i16, i32, i64, i128, u16, u32, u64, u128, usize, f32, f64);

impl Client {
    /// Stores a typed or borrowed value.
    ///
    /// ```no_run
    /// # async fn example(client: trandb_client::Client) -> Result<(), trandb_client::Error> {
    /// client.set("visits", 41).await?;
    /// client.increment("visits", 1).await?;
    /// assert_eq!(client.get_as::<u64>("visits").await?, Some(42));
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// As [`put`](Self::put).
    pub async fn set(&self, key: impl AsRef<[u8]>, value: impl ToValue) -> Result<Written, Error> {
        self.put(key, value.to_value()).await
    }

    /// Reads and decodes a value.
    ///
    /// # Errors
    /// `invalid` if it is not of this type; otherwise as [`get`](Self::get).
    pub async fn get_as<T: FromValue>(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, Error> {
        self.get(key).await?.map(|found| T::from_value(found.value)).transpose()
    }
}

impl Txn {
    /// See [`Client::set`].
    pub async fn set(&self, key: impl AsRef<[u8]>, value: impl ToValue) -> Result<(), Error> {
        self.put(key, value.to_value()).await
    }

    /// See [`Client::get_as`].
    pub async fn get_as<T: FromValue>(&self, key: impl AsRef<[u8]>) -> Result<Option<T>, Error> {
        self.get(key).await?.map(|found| T::from_value(found.value)).transpose()
    }
}
