//! Graphs, spatial data, time series and automatic indexes, compared with plain SQL or with a model.

mod client;

use client::{Client, Random, with_client};
