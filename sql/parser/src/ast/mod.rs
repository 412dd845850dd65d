//! The syntax tree. It describes only the SQL that TranDB implements.

#![expect(missing_docs, reason = "most variants and fields are named after their SQL")]

mod access;
mod ddl;
mod dml;
mod expr;
mod graph;
mod name;
mod publication;
mod query;
mod routine;
mod statement;
mod statistics;
mod subscription;
mod table;

pub use access::*;
pub use ddl::*;
pub use dml::*;
pub use expr::*;
pub use graph::*;
pub use name::*;
pub use publication::*;
pub use query::*;
pub use routine::*;
pub use statement::*;
pub use statistics::*;
pub use subscription::*;
pub use table::*;
