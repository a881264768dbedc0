//! Tests against Kafka. They need `CONSIGN_TEST_KAFKA_URL`, `CONSIGN_TEST_KAFKA_TLS_URL`,
//! `CONSIGN_TEST_KAFKA_TLS_CA`, `CONSIGN_TEST_KAFKA_DATA` (the server's `log.dirs`) and the program `kcat`.

mod destination;
mod fixture;
mod source;
mod suite;
mod topology;
