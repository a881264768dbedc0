//! Stands in for an application's consumer: creates its queue or topic, and reads it without consign's adapters.

use consign_amqp::{ExchangeDeclaration, FieldTable, QueueDeclaration};
use serde_json::{Value, json};

use crate::harness::Deployment;
use crate::harness::rabbitmq::connect;

pub trait Consumer {
    /// Creates the broker's objects for a case of `pollers.toml`, and returns the broker's URL.
    async fn declare(&self, deployment: &Deployment, case: &toml::Value) -> String;

    /// Returns the waiting messages, in the form of a case's `message`.
    async fn receive(&self, deployment: &Deployment) -> Vec<Value>;
}

pub struct RabbitMq;

impl RabbitMq {
    /// Declares an exchange with the deployment's name, and a bound classic queue with an argument of its own.
    pub async fn declare_bound(deployment: &Deployment, kind: &str, binding: &str) {
        let channel = connect(deployment.broker).await.open_channel().await.unwrap();
        let queue = deployment.queue_name("points");
        let arguments = FieldTable::new().with("x-max-priority", 5);
        channel.exchange_declare(&deployment.name, &ExchangeDeclaration::durable(kind)).await.unwrap();
        channel.queue_declare(&queue, &QueueDeclaration::durable(arguments)).await.unwrap();
        channel.queue_bind(&queue, &deployment.name, binding, &FieldTable::new()).await.unwrap();
    }
}

impl Consumer for RabbitMq {
    async fn declare(&self, deployment: &Deployment, case: &toml::Value) -> String {
        let text = |key| case.get(key).and_then(toml::Value::as_str);
        Self::declare_bound(deployment, text("exchange").unwrap_or("direct"), text("binding").unwrap_or(""))
            .await;
        deployment.broker.url()
    }

    async fn receive(&self, deployment: &Deployment) -> Vec<Value> {
        let channel = connect(deployment.broker).await.open_channel().await.unwrap();
        let mut messages = Vec::new();
        while let Some(delivery) = channel.get(&deployment.queue_name("points")).await.unwrap() {
            let sent = delivery.properties.unwrap();
            messages.push(json!({
                "exchange": delivery.exchange, "routing_key": delivery.routing_key,
                "headers": sent.headers.iter().map(|(name, value)| (name, value.as_text())).collect::<Value>(),
                "properties": {
                    "content_type": sent.content_type, "content_encoding": sent.content_encoding, "type": sent.kind,
                    "correlation_id": sent.correlation_id, "expiration": sent.expiration, "message_id": sent.message_id,
                },
                "body": serde_json::from_slice::<Value>(&delivery.body).unwrap(),
            }));
            delivery.handle.ack().unwrap();
        }
        messages
    }
}

#[cfg(feature = "kafka")]
pub struct Kafka;

#[cfg(feature = "kafka")]
impl Kafka {
    /// Creates the deployment's topic, and a compacted one that ends in `-dead`.
    pub async fn create_topics(deployment: &Deployment) {
        use consign_broker::kafka::{Admin, ConnectOptions, Topic, Topology};
        let admin = Admin::new(ConnectOptions::parse(&deployment.broker.url()).unwrap()).unwrap();
        let mut topics =
            vec![Topic::new(&deployment.name, 2, 1), Topic::new(deployment.queue_name("dead"), 1, 1)];
        topics[1].compacted = true;
        Topology { topics, groups: Vec::new() }.apply(&admin).await.unwrap();
    }
}

#[cfg(feature = "kafka")]
impl Consumer for Kafka {
    async fn declare(&self, deployment: &Deployment, _: &toml::Value) -> String {
        Self::create_topics(deployment).await;
        deployment.broker.url()
    }

    async fn receive(&self, deployment: &Deployment) -> Vec<Value> {
        let convert = |record: &Value| {
            let headers = record["headers"].as_array().unwrap().chunks(2);
            json!({
                "topic": record["topic"], "key": record["key"], "partition": record["partition"].to_string(),
                "headers": headers.map(|pair| (pair[0].as_str().unwrap(), pair[1].clone())).collect::<Value>(),
                "body": serde_json::from_str::<Value>(record["payload"].as_str().unwrap()).unwrap(),
            })
        };
        deployment.records("").iter().map(convert).collect()
    }
}

/// The service, `sqs` or `sns`. Both are those of the SNS emulator.
#[cfg(feature = "aws")]
pub struct Aws(pub &'static str);

#[cfg(feature = "aws")]
impl Aws {
    fn endpoint() -> String {
        crate::aws::endpoint("CONSIGN_TEST_SNS_URL")
    }

    /// Runs a Python script with boto3's clients, and the names `topic` and `queue`.
    fn run(&self, deployment: &Deployment, script: &str) -> String {
        let prelude = format!(
            "import boto3, json\n\
             sqs, sns = (boto3.client(it, region_name='us-east-1', endpoint_url={:?}) for it in ('sqs', 'sns'))\n\
             topic = {:?}\nqueue = topic + {:?}\n",
            Self::endpoint(),
            deployment.name,
            if self.0 == "sqs" { ".fifo" } else { "" },
        );
        let mut python = std::process::Command::new(crate::harness::environment("CONSIGN_TEST_BOTO3_PYTHON"));
        consign_testkit::process::output(python.arg("-c").arg(prelude + script)).unwrap()
    }
}

#[cfg(feature = "aws")]
impl Consumer for Aws {
    async fn declare(&self, deployment: &Deployment, _: &toml::Value) -> String {
        const QUEUE: &str = "sqs.create_queue(QueueName=queue, Attributes={'FifoQueue': 'true'})";
        const TOPIC: &str = "
sqs.create_queue(QueueName=queue)
arn = sns.create_topic(Name=topic)['TopicArn']
sns.subscribe(TopicArn=arn, Protocol='sqs', Endpoint=arn.replace(':sns:', ':sqs:'))";
        self.run(deployment, if self.0 == "sqs" { QUEUE } else { TOPIC });
        format!("{}://us-east-1/123456789012?endpoint={}", self.0, Self::endpoint())
    }

    async fn receive(&self, deployment: &Deployment) -> Vec<Value> {
        const READ: &str = "
url = sqs.get_queue_url(QueueName=queue)['QueueUrl']
found = sqs.receive_message(QueueUrl=url, MaxNumberOfMessages=10, AttributeNames=['All'], MessageAttributeNames=['All'])
for message in found.get('Messages', []):
    body = json.loads(message['Body'])
    if 'TopicArn' in body:
        headers = {name: it['Value'] for name, it in body['MessageAttributes'].items()}
        print(json.dumps({'topic': body['TopicArn'].split(':')[-1], 'headers': headers, 'body': json.loads(body['Message'])}))
    else:
        headers = {name: it['StringValue'] for name, it in message['MessageAttributes'].items()}
        print(json.dumps({'key': message['Attributes']['MessageGroupId'], 'headers': headers, 'body': body}))";
        self.run(deployment, READ).lines().map(|line| serde_json::from_str(line).unwrap()).collect()
    }
}
