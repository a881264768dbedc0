//! Tables, queues and messages that other systems created. Tests cite the public reports that they reproduce.

mod blame;
mod envelopes;
mod ids;
mod messages;
mod pausing;
mod producer;
mod ring;
mod signals;
mod tables;
