//! SQLite. Every test creates its own file.

mod append;
mod applying;
mod contention;
mod durability;
pub mod file;
mod findings;
mod inbox;
mod marking;
mod opening;
mod processes;
mod schema;
mod security;
mod statements;
