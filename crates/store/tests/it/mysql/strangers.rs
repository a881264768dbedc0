//! Servers and tables as people have them; each case names the public one that it is made after.

mod cluster;
pub mod impostor;
mod markers;
mod server;
mod tables;
mod values;
