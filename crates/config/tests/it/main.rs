//! - `service`: the settings that a config resolves to, compared with those of the library's builder

mod service;
mod setup;
