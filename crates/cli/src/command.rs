//! The subcommands, one per file.

pub mod adopt;
pub mod confirm;
pub mod conflicts;
pub mod consume;
pub mod dashboard;
pub mod dead;
pub mod doctor;
pub mod effects;
pub mod generate;
pub mod health;
pub mod init;
pub mod migrate;
pub mod pause;
pub mod preview;
pub mod purge;
pub mod reconcile;
#[cfg(unix)]
pub mod reload;
pub mod replay;
pub mod retry;
pub mod run;
pub mod skip;
pub mod sql;
pub mod status;
#[cfg(feature = "tools")]
pub mod stub;
pub mod topology;
pub mod trace;
pub mod usage;
pub mod version;
pub mod worker_config;
