//! A fraction that is also accepted as a string, which is how environment overrides supply decimals.

use std::fmt;

use serde::de::{self, Deserialize, Deserializer, Visitor};
use serde::{Serialize, Serializer};

use crate::parsing::shape::{Shape, Shaped};

/// A number that validation later requires to be between 0 and 1.
#[derive(Clone, Copy)]
pub struct Fraction(pub f64);

impl Shaped for Fraction {
    fn shape() -> Shape {
        Shape::Value(r#"{"type": ["number", "string"]}"#)
    }
}

impl Serialize for Fraction {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_f64(self.0)
    }
}

impl<'de> Deserialize<'de> for Fraction {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(FractionVisitor)
    }
}

struct FractionVisitor;

impl Visitor<'_> for FractionVisitor {
    type Value = Fraction;

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str("a number from 0 to 1")
    }

    fn visit_f64<E: de::Error>(self, number: f64) -> Result<Fraction, E> {
        Ok(Fraction(number))
    }

    fn visit_i64<E: de::Error>(self, number: i64) -> Result<Fraction, E> {
        let number = i32::try_from(number);
        number.map(|number| Fraction(number.into())).map_err(|_| E::custom("expected a number from 0 to 1"))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Fraction, E> {
        text.parse().map(Fraction).map_err(|_| E::invalid_type(de::Unexpected::Str(text), &self))
    }
}
