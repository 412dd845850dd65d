//! Graphs, spatial data, time series and automatic indexes, compared with plain SQL or with a model.

mod auto_index;
mod client;
mod continuous_aggregates;
mod geometry;
mod graph_patterns;
mod graph_statements;
mod hypertables;
mod jobs;
mod lost_schemas;
mod spatial_functions;
mod spatial_index;
mod time_buckets;

use client::{Client, Random, with_client};
