//! Messages, tables, servers and mistakes as people have them. The comment above a case names the public one that it is made after.

mod blame;
mod envelopes;
mod ids;
mod messages;
mod pausing;
mod producer;
mod ring;
mod signals;
mod tables;
