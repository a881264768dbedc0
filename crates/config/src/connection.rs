//! The keys with which several sections say how to reach a server. The syntax of their URLs is in [`crate::url`].
//!
//! - `database`, `server`: the location of a database, and the validation of a database server's URL.
//! - `tls`: certificate files.
//! - `secret`, `iam`: passwords that are never printed, and logins with AWS tokens.

pub mod database;
pub mod iam;
pub mod secret;
pub mod server;
pub mod tls;
