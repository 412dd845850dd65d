//! Compares verdicts on random histories with brute force and with an independent checker.

mod adya;
mod brute;
mod database;
