//! Values bound exactly: no number passes through a float.

use consign_core::value::Value;
use sqlx::encode::{Encode, IsNull};
use sqlx::error::BoxDynError;
use sqlx::mysql::{MySqlArguments, MySqlTypeInfo};
use sqlx::types::BigDecimal;
use sqlx::{Arguments, MySql, Type};

use crate::introspection::{Column, ColumnKind};
use crate::session::Bind;

/// A decimal number as its digits. As plain text the server would compute with it in floating point.
struct Digits<'d>(&'d str);

impl Type<MySql> for Digits<'_> {
    fn type_info() -> MySqlTypeInfo {
        <BigDecimal as Type<MySql>>::type_info()
    }
}

impl Encode<'_, MySql> for Digits<'_> {
    fn encode_by_ref(&self, buffer: &mut Vec<u8>) -> Result<IsNull, BoxDynError> {
        <&str as Encode<MySql>>::encode_by_ref(&self.0, buffer)
    }
}

pub(crate) fn add(arguments: &mut MySqlArguments, value: Bind<'_>) {
    let added = match value {
        Bind::Null => arguments.add(None::<&str>),
        Bind::Text(text) => arguments.add(&*text),
        Bind::Bytes(bytes) => arguments.add(&*bytes),
        Bind::Integer(number) => match (i64::try_from(number), u64::try_from(number)) {
            (Ok(signed), _) => arguments.add(signed),
            (_, Ok(unsigned)) => arguments.add(unsigned),
            (Err(_), Err(_)) => arguments.add(Digits(&number.to_string())),
        },
        Bind::Float(number) => arguments.add(number),
        Bind::Digits(digits) => arguments.add(Digits(digits)),
        Bind::After(micros) | Bind::Before(micros) => arguments.add(micros),
    };
    added.expect("numbers, bytes and text encode in every case");
}

/// Refuses a value the column would change on its way in: the stored one must compare equal later.
///
/// # Errors
/// Says what the column would do.
pub(crate) fn check_value(value: &Value, column: &Column) -> Result<(), String> {
    match value {
        Value::Text(text) => match column.excess(text) {
            Some(length) => {
                let limit = column.length.unwrap_or(length);
                Err(format!("{} holds {limit} and the value has {length}: widen the column", column.name))
            }
            None => Ok(()),
        },
        Value::Decimal(digits) if digits.contains('.') && column.kind == ColumnKind::Integer => {
            Err(format!("{} holds whole numbers and would round {digits}", column.name))
        }
        // DATETIME and DATETIME(3) get the time cut to them, and are compared that far.
        Value::Timestamp(instant) => match column.kind {
            ColumnKind::DateTime if matches!(column.fraction, None | Some(0 | 3)) => Ok(()),
            ColumnKind::DateTime if instant.fits(column.fraction.unwrap_or(0)) => Ok(()),
            ColumnKind::Text if column.excess(&instant.to_string()).is_none() => Ok(()),
            _ => Err(format!(
                "{} is {} and would not keep a time: make it DATETIME(6)",
                column.name, column.declared
            )),
        },
        Value::Null | Value::Integer(_) | Value::Decimal(_) | Value::Boolean(_) | Value::Json(_) => Ok(()),
    }
}
