//! The messages and services of the gRPC package `trandb.v1`.
//!
//! `build.rs` generates them from `descriptors.binpb`, which `gateway/proto/generate` compiles from `trandb/v1/*.proto`. The services are
//! `KvService`, `SqlService` and `ClusterService`, and the gateway's module `grpc` implements them.
//! Read `gateway/proto/README.md` first, and then `kv.proto`.

#![allow(missing_docs, unused_qualifications, clippy::all, clippy::unwrap_used, reason = "generated code")]

include!(concat!(env!("OUT_DIR"), "/trandb.v1.rs"));

/// The encoded `FileDescriptorSet`, for reflection.
pub const DESCRIPTORS: &[u8] = include_bytes!("../descriptors.binpb");
