//! The suites' own tools.

mod suites;
