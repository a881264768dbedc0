//! SQLite. Every test creates its own file.

mod append;
mod applying;
mod contention;
pub mod file;
mod findings;
mod inbox;
mod losses;
mod marking;
mod opening;
mod processes;
mod schema;
mod security;
mod statements;
mod strangers;
mod transaction;
