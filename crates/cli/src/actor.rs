//! The `--actor` and `--note` flags, which are recorded in `consign_audit`.

use consign_store::record::Audit;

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
    given.or_else(known).unwrap_or_else(current_account)
}

/// Containers and some service managers set neither variable.
fn current_account() -> String {
    let accounts = std::fs::read_to_string("/etc/passwd").unwrap_or_default();
    account_name(&accounts, rustix::process::getuid().as_raw())
}

/// Finds `uid` in lines of the form `name:password:uid:…`. A container's user may have no such line.
fn account_name(accounts: &str, uid: u32) -> String {
    let uid = uid.to_string();
    let name = accounts.lines().find_map(|line| {
        let mut fields = line.split(':');
        let name = fields.next()?;
        (fields.nth(1)? == uid).then_some(name)
    });
    name.map_or_else(|| format!("uid {uid}"), str::to_owned)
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

    #[test]
    fn an_account_is_recorded_by_name_or_else_by_id() {
        let accounts = "# local\nroot:x:0:0::/root:/bin/sh\nconsign:x:998:10001::/:/bin/false\n";

        assert_eq!(account_name(accounts, 998), "consign");
        assert_eq!(account_name(accounts, 10001), "uid 10001");
    }
}
