//! The unvalidated keys of an SQS destination. Builds without AWS have them too, for the JSON Schema.

sections! {
    pub struct Keys {
        /// Required. `sqs://REGION/ACCOUNT`, such as `sqs://eu-west-1/123456789012`. `?endpoint=URL` replaces
        /// the region's endpoint, for an emulator or a VPC endpoint.
        pub url: Option<String>,
        /// How long an event waits for others to fill its batch of ten, 0 to 100. A higher value saves
        /// requests and adds latency.
        pub linger_milliseconds: u64 = 5,
        /// A larger message, with its attributes, is rejected without being sent. 1024 to 1048576.
        pub message_bytes_max: u64 = 1_048_576,
        /// The [content type](tables.md#content-type) of events without a `content-type` header, up to 255
        /// bytes; `""` sends none. Default: `application/json` for JSON payloads, and none for others.
        pub content_type: Option<String>,
        /// The [queues](#queue-sqs-and-sns) that routes and consumers use.
        pub queue: Vec<RawQueue>,
    }

    pub struct RawQueue {
        /// Required. Up to 80 letters, digits, `_` and `-`. The name of a FIFO queue ends in `.fifo`.
        pub name: Option<String>,
        /// With `type = "sns"`: the topics that the queue subscribes to.
        pub topics: Vec<String>,
        /// How long the messages of a crashed consumer stay hidden, 1 to 3600. A running consumer keeps
        /// extending this time. It overrides the queue's own visibility timeout.
        pub visibility_seconds: u64 = 30,
    }
}
