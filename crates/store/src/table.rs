//! The application's tables: their names, their definitions, and the values that their columns accept.
//!
//! | Modules | Subject |
//! |---|---|
//! | `mapping` | the table names, column names and statuses from the config |
//! | `introspection`, `cache` | the columns and indexes that a table really has |
//! | `search_path` | the schemas that have a table of a given name |
//! | `ids`, `headers`, `pushed_payload` | how those parts of an event are stored |
//! | `append`, `diagnostic` | fitting new events and error texts to their columns |
//! | `survey`, `new_index` | the queries of `consign init`, and suggested indexes |

pub mod append;
pub(crate) mod cache;
pub mod diagnostic;
pub mod headers;
pub mod ids;
pub mod introspection;
pub mod mapping;
pub(crate) mod new_index;
pub(crate) mod pushed_payload;
pub mod search_path;
mod survey;
