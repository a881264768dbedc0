//! Parses the error with which RabbitMQ rejects the declaration of a queue or exchange that exists with other
//! settings, and suggests a fix. That text is the only place where AMQP shows the existing settings. The fixes
//! prefer changing the config to deleting a queue.

use consign_core::finding::Finding;

use super::argument;

/// An argument whose value in the topology (`wanted`) is not that on the broker (`found`). An absent argument
/// has the value `none`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ArgumentDifference {
    pub argument: String,
    pub wanted: String,
    pub found: String,
}

/// The values that apply when an argument is absent.
const DEFAULTS: [(&str, &str); 3] =
    [("x-queue-type", "classic"), ("x-overflow", "drop-head"), ("x-dead-letter-strategy", "at-most-once")];

impl ArgumentDifference {
    /// Parses `inequivalent arg 'durable' for queue 'q' in vhost '/': received 'true' but current is
    /// 'false'`, or the variant with `received the value 'x' of type 'longstr' but current is none`.
    pub fn read(text: &str) -> Option<Self> {
        let (argument, rest) = text.split_once("inequivalent arg '")?.1.split_once('\'')?;
        let (wanted, found) = rest.split_once("received ")?.1.split_once(" but current is ")?;
        Some(Self { argument: argument.to_owned(), wanted: value(wanted), found: value(found) })
    }

    /// Returns whether the topology only states the broker's default explicitly.
    pub fn is_a_default(&self) -> bool {
        self.found == "none" && DEFAULTS.contains(&(self.argument.as_str(), self.wanted.as_str()))
    }

    pub fn finding(&self, code: &'static str, subject: String) -> Finding {
        let Self { argument, wanted, found } = self;
        let text = format!("{argument} is {found} on the broker and {wanted} in the topology");
        Finding::error(code, subject, text, fix(argument, found))
    }
}

/// Returns advice for a mismatch, usually the config change that adopts the value `found` on the broker.
pub(super) fn fix(argument: &str, found: &str) -> String {
    const OR_EXTERNAL: &str = "or set declared_elsewhere = true if another application creates it";
    match (argument, found) {
        // Never advise matching a non-durable object: it is lost when the broker restarts.
        ("durable", "false") => format!(
            "delete it when it is empty and run `consign topology apply`, because it does not survive a \
             broker restart; {OR_EXTERNAL}"
        ),
        ("durable", _) => format!("write durable = {found}; {OR_EXTERNAL}"),
        ("auto_delete" | "internal", _) => {
            format!("set declared_elsewhere = true: consign cannot create it with {argument} = {found}")
        }
        ("type", _) => format!("write type = {found:?}; {OR_EXTERNAL}"),
        (_, "none") => {
            if let Some((_, default)) = DEFAULTS.iter().find(|(known, _)| *known == argument) {
                return format!("write {}; {OR_EXTERNAL}", config_line(argument, default));
            }
            let place = argument::queue_key(argument)
                .map_or_else(|| format!("{argument:?} from its arguments"), str::to_owned);
            format!("remove {place}; {OR_EXTERNAL}")
        }
        _ => format!("write {}; {OR_EXTERNAL}", config_line(argument, found)),
    }
}

/// Completes a fix that changes a queue's declaration, which is immutable while the queue exists.
pub(super) fn with_redeclare(change: &str) -> String {
    format!("{change}; if the queue exists, delete it when it is empty and run `consign topology apply`")
}

/// Returns the line of TOML that sets a queue argument to `found`.
fn config_line(argument: &str, found: &str) -> String {
    // The broker distinguishes `false` from an absent argument, and only `arguments` can express `false`.
    let known = argument::known(argument).filter(|_| found != "false");
    let value = match known {
        // Newer brokers report this value in milliseconds, but accept it only with a unit.
        Some(known) if known.name == "x-max-age" && found.bytes().all(|byte| byte.is_ascii_digit()) => {
            format!("\"{}s\"", found.parse::<u64>().unwrap_or_default() / 1000)
        }
        Some(known) => known.to_toml(found),
        None if found == "false" => found.to_owned(),
        None => format!("{found:?}"),
    };
    match known.and_then(|known| known.key) {
        Some(key) => format!("{key} = {value}"),
        None => format!("arguments = {{ {argument:?} = {value} }}"),
    }
}

/// Extracts `x` from `the value 'x' of type 'longstr'`. Text without quotes is returned unchanged.
fn value(words: &str) -> String {
    words
        .split_once('\'')
        .and_then(|(_, rest)| rest.split_once('\''))
        .map_or(words, |(value, _)| value)
        .to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_argument_and_both_values_are_parsed_from_the_error() {
        let flag = "PRECONDITION_FAILED - inequivalent arg 'durable' for queue 'q' in vhost '/': received 'true' but current is 'false'";
        let absent = "PRECONDITION_FAILED - inequivalent arg 'x-max-length' for queue 'q' in vhost '/': received the value '5' of type 'long' but current is none";
        let other = "PRECONDITION_FAILED - inequivalent arg 'x-overflow' for queue 'q' in vhost '/': received none but current is the value 'drop-head' of type 'longstr'";
        let read = |text| {
            ArgumentDifference::read(text)
                .map(|ArgumentDifference { argument, wanted, found }| [argument, wanted, found].join(" "))
        };

        assert_eq!(read(flag).as_deref(), Some("durable true false"));
        assert_eq!(read(absent).as_deref(), Some("x-max-length 5 none"));
        assert_eq!(read(other).as_deref(), Some("x-overflow none drop-head"));
        assert_eq!(read("NOT_FOUND - no queue 'q' in vhost '/'"), None);
    }

    #[test]
    fn the_fix_is_a_config_change() {
        assert!(fix("x-max-priority", "10").starts_with("write arguments = { \"x-max-priority\" = 10 };"));
        assert!(fix("x-max-length", "5").starts_with("write max_length = 5;"));
        assert!(fix("x-queue-type", "classic").starts_with("write type = \"classic\";"));
        assert!(
            fix("x-single-active-consumer", "false").contains("{ \"x-single-active-consumer\" = false }")
        );
        assert!(fix("x-overflow", "none").starts_with("write overflow = \"drop-head\";"));
        assert!(fix("x-max-length", "none").starts_with("remove max_length;"));
        assert!(fix("x-expires", "none").starts_with("remove \"x-expires\" from its arguments;"));
        assert!(fix("type", "direct").starts_with("write type = \"direct\";"));
        assert!(fix("alternate-exchange", "lost").contains("{ \"alternate-exchange\" = \"lost\" }"));
    }
}
