//! System information functions that need only the catalog and the settings.

mod address;
mod catalogs;
mod declare;
mod identity;
mod indexes;
mod object_classes;
mod server;
mod sizes;
mod standard;

pub(super) use catalogs::ROWS;

pub(super) const TABLES: &[&[super::Function]] = &[
    address::FUNCTIONS,
    catalogs::FUNCTIONS,
    indexes::FUNCTIONS,
    server::FUNCTIONS,
    sizes::FUNCTIONS,
    standard::FUNCTIONS,
];
