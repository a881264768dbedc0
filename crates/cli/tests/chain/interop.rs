//! Tables, queues and messages that other systems created. Tests cite the public reports that they reproduce.

mod envelopes;
mod ids;
mod messages;
mod producer;
mod retry_queue;
mod tables;
