//! Checks whether the access policy of an SQS queue lets an SNS topic send to it, and adds that permission for
//! `topology apply`. Without it, SNS confirms messages and then drops them. The rules are those of the "IAM JSON
//! policy element reference".

use anyhow::Context;
use serde_json::{Value, json};

const SNS: &str = "sns.amazonaws.com";

/// The request with which SNS delivers a topic's message to a queue.
pub struct Delivery<'a> {
    pub account: &'a str,
    pub topic_arn: &'a str,
    pub queue_arn: &'a str,
}

impl Delivery<'_> {
    /// Returns whether a statement allows the request. `Deny` statements are not read, because their conditions
    /// usually depend on facts that only AWS has.
    pub fn is_allowed_by(&self, policy: &str) -> bool {
        let policy: Value = serde_json::from_str(policy).unwrap_or_default();
        items(&policy["Statement"]).iter().any(|statement| self.is_allowed_in(statement))
    }

    fn is_allowed_in(&self, statement: &Value) -> bool {
        let principal = &statement["Principal"];
        statement["Effect"] == "Allow"
            && (principal == "*"
                || texts(&principal["AWS"]).any(|name| name == "*")
                || texts(&principal["Service"]).any(|name| name == SNS))
            && texts(&statement["Action"])
                .any(|action| matches(&action.to_ascii_lowercase(), "sqs:sendmessage"))
            && texts(&statement["Resource"]).any(|resource| matches(resource, self.queue_arn))
            && self.meets(&statement["Condition"])
    }

    /// Returns whether the request meets a statement's conditions. Only those on the source's ARN and account can
    /// be evaluated here.
    ///
    /// Any other condition counts as met if the statement also matches the topic's ARN. Its author then meant to
    /// allow this topic. Returning false would make `topology apply` add a statement without that condition, which
    /// would weaken the policy.
    fn meets(&self, conditions: &Value) -> bool {
        let mut names_topic = false;
        let mut has_unknown = false;
        for (operator, keys) in conditions.as_object().into_iter().flatten() {
            let operator = operator.rsplit(':').next().unwrap_or_default().trim_end_matches("IfExists");
            for (key, values) in keys.as_object().into_iter().flatten() {
                let actual = match key.to_ascii_lowercase().as_str() {
                    "aws:sourcearn" => Some(self.topic_arn),
                    "aws:sourceaccount" | "aws:sourceowner" => Some(self.account),
                    _ => None,
                };
                let is_met = match (operator, actual) {
                    ("StringEquals", Some(actual)) => texts(values).any(|value| value == actual),
                    ("ArnEquals" | "ArnLike" | "StringLike", Some(actual)) => {
                        texts(values).any(|value| matches(value, actual))
                    }
                    _ => {
                        has_unknown = true;
                        continue;
                    }
                };

                if !is_met {
                    return false;
                }
                names_topic |= actual == Some(self.topic_arn);
            }
        }

        names_topic || !has_unknown
    }
}

/// Most elements of a policy are one value or a list.
fn items(element: &Value) -> &[Value] {
    element.as_array().map_or(std::slice::from_ref(element), Vec::as_slice)
}

fn texts(element: &Value) -> impl Iterator<Item = &str> {
    items(element).iter().filter_map(Value::as_str)
}

/// Compares a text with a pattern in which `*` stands for any characters, and `?` for one.
fn matches(pattern: &str, text: &str) -> bool {
    // For each length, whether the pattern so far matches that much of the text.
    let mut matched = vec![false; text.len() + 1];
    matched[0] = true;
    for wanted in pattern.bytes() {
        if wanted == b'*' {
            let first = matched.iter().position(|is_match| *is_match).unwrap_or(matched.len());
            matched[first..].fill(true);
            continue;
        }
        for (index, byte) in text.bytes().enumerate().rev() {
            matched[index + 1] = matched[index] && (wanted == b'?' || wanted == byte);
        }
        matched[0] = false;
    }
    matched[text.len()]
}

/// Returns a queue's access policy with a further statement that lets the topics send to it.
pub fn extend(policy: Option<&str>, queue_arn: &str, topic_arns: &[String]) -> anyhow::Result<String> {
    let mut policy: serde_json::Map<String, Value> =
        serde_json::from_str(policy.unwrap_or(r#"{"Version": "2012-10-17"}"#))
            .context("its access policy is not a JSON object: correct or remove the policy")?;
    let mut statements = match policy.remove("Statement") {
        Some(Value::Array(statements)) => statements,
        single => single.into_iter().collect(),
    };
    statements.push(json!({
        "Effect": "Allow",
        "Principal": { "Service": SNS },
        "Action": "sqs:SendMessage",
        "Resource": queue_arn,
        "Condition": { "ArnEquals": { "aws:SourceArn": topic_arns } },
    }));
    policy.insert("Statement".into(), statements.into());
    Ok(Value::from(policy).to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOPIC: &str = "arn:aws:sns:eu-west-1:123456789012:orders";
    const QUEUE: &str = "arn:aws:sqs:eu-west-1:123456789012:billing";

    #[test]
    fn every_element_of_a_statement_must_admit_the_topic() {
        let delivery = Delivery { account: "123456789012", topic_arn: TOPIC, queue_arn: QUEUE };
        let secure = json!({ "aws:SecureTransport": "true" });
        for (element, value, is_allowed) in [
            ("Sid", json!("unchanged"), true),
            ("Effect", json!("Deny"), false),
            ("Principal", json!("*"), true),
            ("Principal", json!({ "AWS": ["*"] }), true),
            ("Principal", json!({ "AWS": "123456789012" }), false),
            ("Action", json!(["sqs:DeleteMessage", "SQS:Send*"]), true),
            ("Action", json!("sqs:ReceiveMessage"), false),
            ("Resource", json!("arn:aws:sqs:*:123456789012:bill?ng"), true),
            ("Resource", json!(format!("{QUEUE}-old")), false),
            ("Resource", json!("arn:aws:sqs:*:bill"), false),
            ("Condition", Value::Null, true),
            ("Condition", json!({ "ArnLike": { "AWS:SourceArn": "arn:aws:sns:*:123456789012:*" } }), true),
            ("Condition", json!({ "ArnEquals": { "aws:SourceArn": format!("{TOPIC}-old") } }), false),
            ("Condition", json!({ "ArnNotEquals": { "aws:SourceArn": TOPIC } }), false),
            ("Condition", json!({ "StringEquals": { "aws:SourceAccount": "123456789012" } }), true),
            ("Condition", json!({ "StringEquals": { "aws:SourceAccount": "210987654321" } }), false),
            (
                "Condition",
                json!({ "ForAnyValue:ArnEquals": { "aws:SourceArn": [TOPIC] }, "Bool": secure }),
                true,
            ),
            ("Condition", json!({ "StringEquals": { "aws:SourceVpce": "vpce-1" } }), false),
        ] {
            let mut policy: Value =
                serde_json::from_str(&extend(None, QUEUE, &[TOPIC.into()]).unwrap()).unwrap();
            policy["Statement"][0][element] = value;

            assert_eq!(delivery.is_allowed_by(&policy.to_string()), is_allowed, "{policy}");
        }
    }
}
