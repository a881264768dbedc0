//! The value of `each`, with which one `[[outbox]]` entry stands for many outboxes: a list such as `["eu", "us"]`,
//! or a range such as `"1..64"`. `outbox/each.rs` validates and expands it.

use std::fmt;

use serde::de::{self, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::Word;
use crate::parsing::shape::{Shape, Shaped};

#[derive(Clone, Serialize)]
#[serde(untagged)]
pub enum Each {
    List(Vec<Word>),
    Range(String),
}

impl Shaped for Each {
    fn shape() -> Shape {
        Shape::Value(r#"{"type": ["array", "string"], "items": {"type": ["integer", "string"]}}"#)
    }
}

impl<'de> Deserialize<'de> for Each {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(EachVisitor)
    }
}

struct EachVisitor;

impl<'de> Visitor<'de> for EachVisitor {
    type Value = Each;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a list, or a range such as \"1..64\"")
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Each, E> {
        Ok(Each::Range(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Each, A::Error> {
        Vec::deserialize(de::value::SeqAccessDeserializer::new(items)).map(Each::List)
    }
}
