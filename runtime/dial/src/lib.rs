//! The two steps of every outgoing connection of nodes and clients: [`Resolver`] finds the addresses of a name, and [`connect_any`] connects
//! to one of them. Both take their I/O as a function, so the simulation runs them too.

mod connect;
mod resolver;

pub use connect::connect_any;
pub use resolver::{Lookup, Resolver};
