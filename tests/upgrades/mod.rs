//! Data directories, client programs and running nodes of earlier releases.

mod archives;
mod earlier;
mod large_schemas;
mod releases;
mod rolling_upgrade;
mod standby;
