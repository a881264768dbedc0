//! Broker adapters that implement the `Destination`, `Source` and `Receipt` traits of `consign-core`.
//!
//! - [`envelope`]: the headers that every broker sends with an event's payload.
//! - [`admin`]: the traits for topology and inspection, which the adapters also implement.
//! - [`custom`]: boxed destinations and sources, for brokers without an enum variant.
//! - [`aws`] (feature `aws`): Amazon SQS and SNS, and IAM logins for RDS and MSK.
//! - [`embedded`] (feature `embedded`): a queue in a SQLite file, shared by any number of processes.
//! - [`http`] (feature `http`): HTTP providers, which receive each event as a POST.
//! - [`kafka`] (feature `kafka`): Apache Kafka, through librdkafka.
//! - [`rabbitmq`] (feature `rabbitmq`): RabbitMQ over AMQP 0-9-1, with publisher confirms and returns.
//! - [`rocketmq`] (feature `rocketmq`): RocketMQ 5.

pub mod admin;
#[cfg(feature = "aws")]
pub mod aws;
pub mod custom;
#[cfg(feature = "embedded")]
pub mod embedded;
pub mod envelope;
#[cfg(feature = "http")]
pub mod http;
#[cfg(feature = "kafka")]
pub mod kafka;
#[cfg(feature = "rabbitmq")]
pub mod rabbitmq;
#[cfg(feature = "rocketmq")]
pub mod rocketmq;
