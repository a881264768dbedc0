//! Integration tests against a scripted AMQP server and against real brokers.

mod blocking;
mod closing;
mod consuming;
mod handshake;
mod pairing;
mod peer;
mod rabbitmq;
mod settling;
