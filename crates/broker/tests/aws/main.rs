//! SQS and SNS on their emulators, and IAM tokens.

mod boto3;
mod destination;
#[expect(dead_code, reason = "shared with the tests of the other brokers")]
#[path = "../it/events.rs"]
mod events;
mod fixture;
mod gateway;
mod login;
mod source;
mod suite;
mod topology;
