//! The first pass: turns the file and the environment variables into a [`Raw`](crate::raw::Raw) config.
//!
//! - `text` reads a file. `source` parses it, and records where each value stands.
//! - `overlay` adds the variables, and `unknown` reports unknown keys.
//! - `problem`: an error and its location, in either pass.
//! - `shape`: the tree of valid keys. `editor` derives the JSON Schema from it, and `reference` the reference page.

pub mod editor;
pub mod overlay;
pub mod problem;
pub mod reference;
pub mod shape;
pub mod source;
pub mod text;
mod unknown;
