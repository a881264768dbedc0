//! The unvalidated keys of an SNS destination. Builds without AWS have them too, for the JSON Schema.

use crate::broker::sqs::keys::RawQueue;

sections! {
    pub struct Keys {
        /// Required. `sns://REGION/ACCOUNT`, such as `sns://eu-west-1/123456789012`. `?endpoint=URL` replaces
        /// the region's endpoints of both SNS and SQS, for an emulator.
        pub url: Option<String>,
        /// How long an event waits for others to fill its batch of ten, 0 to 100.
        pub linger_milliseconds: u64 = 5,
        /// A larger message, with its attributes, is rejected without being sent. 1024 to 1048576. Before you
        /// raise it, raise `MaximumMessageSize` of the topics.
        pub message_bytes_max: u64 = 262_144,
        /// As for [SQS](#type--sqs).
        pub content_type: Option<String>,
        /// The [topics](#topic-sns) that routes use.
        pub topic: Vec<RawTopic>,
        /// The SQS [queues](#queue-sqs-and-sns) that subscribe to the topics, and that consumers read.
        pub queue: Vec<RawQueue>,
    }

    pub struct RawTopic {
        /// Required. Up to 256 letters, digits, `_` and `-`. The name of a FIFO topic ends in `.fifo`.
        pub name: Option<String>,
    }
}
