//! The application's tables: their names, their definitions, and the values that their columns accept.
//!
//! | Modules | Subject |
//! |---|---|
//! | `mapping` | the table names, column names and statuses from the config |
//! | `introspection`, `cache` | the columns and indexes that a table really has |
//! | `status_column` | the values that a status column allows |
//! | `ids`, `headers` | how those parts of an event are stored |
//! | `append`, `diagnostic` | fitting new events and error texts to their columns |
//! | `numbers` | durations and counts as the integers of SQL |

pub mod append;
pub(crate) mod cache;
pub mod diagnostic;
pub mod headers;
pub mod ids;
pub mod introspection;
pub mod mapping;
pub(crate) mod numbers;
pub(crate) mod status_column;
