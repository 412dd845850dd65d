//! Data directories and running nodes of earlier releases.

mod archives;
mod earlier;
mod large_schemas;
mod rolling_upgrade;
mod standby;
