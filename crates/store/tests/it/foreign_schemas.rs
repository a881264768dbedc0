//! Tables as people have them. The comment above a case names the public one that it is made after.

mod ids;
mod tables;
