//! The `--actor` and `--note` flags, which are recorded in `consign_audit`.

use consign_store::record::Audit;

use crate::platform::current_account;

#[derive(Clone, Debug, clap::Args)]
pub struct ActorArguments {
    /// Name to record in the audit log [default: USER, LOGNAME, or the name of the account].
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    actor: Option<String>,
    /// Reason to record in the audit log.
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
}

impl ActorArguments {
    pub fn audit(&self) -> Audit {
        let from = |variable: &str| std::env::var(variable).ok();
        Audit { actor: choose_actor(self.actor.clone(), from), detail: self.note.clone() }
    }
}

fn choose_actor(given: Option<String>, environment: impl Fn(&str) -> Option<String>) -> String {
    let known =
        || ["USER", "LOGNAME"].into_iter().find_map(|name| environment(name).filter(|name| !name.is_empty()));
    // Windows, containers and some service managers set neither variable.
    given.or_else(known).unwrap_or_else(current_account)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_actor_is_the_given_one_or_the_environments_or_the_account() {
        let none = |_: &str| None;
        let logname = |name: &str| match name {
            "USER" => Some(String::new()),
            "LOGNAME" => Some("mei".to_owned()),
            _ => None,
        };

        assert_eq!(choose_actor(Some("ana".into()), logname), "ana");
        assert_eq!(choose_actor(None, logname), "mei");
        assert_eq!(choose_actor(None, none), current_account());
    }
}
