//! One finding about a topology of RabbitMQ, what its fix says, and the config that does it.

use super::{Site, V3, V4, V43};

pub const ALL: &[&str] = &[V3, V4, V43];
pub const FROM_4: &[&str] = &[V4, V43];
pub const BEFORE_43: &[&str] = &[V3, V4];

/// One finding.
pub struct Advice {
    /// Its code; of a config that is refused, the key that the refusal names.
    code: &'static str,
    on: &'static [&'static str],
    /// What is on the broker: a topology that was applied before. NAME is a name of its own.
    there: &'static str,
    wrong: &'static str,
    /// What the fix says.
    says: &'static str,
    /// What it tells to delete.
    delete: &'static [&'static str],
    /// The topology that does what the fix says.
    right: &'static str,
    /// Warnings that the reader chose with that.
    chosen: &'static [&'static str],
}

/// The fix is a change of the config, and a new declaration.
pub const fn advice(
    code: &'static str,
    on: &'static [&'static str],
    wrong: &'static str,
    says: &'static str,
    right: &'static str,
) -> Advice {
    Advice { code, on, there: "", wrong, says, delete: &[], right, chosen: &[] }
}

impl Advice {
    /// The topology was applied before anybody looked at the findings, and `delete` must go first.
    pub const fn existing(mut self, delete: &'static [&'static str]) -> Self {
        self.there = self.wrong;
        self.delete = delete;
        self
    }

    /// Something else is there.
    pub const fn beside(mut self, there: &'static str) -> Self {
        self.there = there;
        self
    }

    pub const fn deleting(mut self, delete: &'static [&'static str]) -> Self {
        self.delete = delete;
        self
    }

    pub const fn choosing(mut self, chosen: &'static [&'static str]) -> Self {
        self.chosen = chosen;
        self
    }

    /// Gives what went otherwise.
    async fn follow(&self, server: &str) -> Vec<String> {
        let site = Site::on(server);
        let mut failures = Vec::new();
        let mut fail = |what: &str, seen: String| {
            failures.push(format!("{server} {} ({}): {what}: {seen}", self.code, self.says));
        };
        if !self.there.is_empty() {
            let applied = site.force(self.there);
            if applied.code != 0 {
                fail("what should be there cannot be made", applied.stderr);
            }
        }
        let before = site.check(self.wrong);
        let says = self.says.replace("NAME", &site.name);
        let told = if before.refusal.is_empty() {
            before.fixes(self.code).iter().any(|fix| fix.contains(&says))
        } else {
            before.refusal.contains(self.code) && before.refusal.contains(&says)
        };
        if !told {
            fail("not told", format!("{:#?}{}", before.troubles, before.refusal));
        }
        for name in self.delete {
            site.delete(name).await;
        }
        let applied = site.apply(self.right);
        if applied.code != 0 {
            fail("what the fix says cannot be applied", applied.stderr);
        }
        let after = site.check(self.right);
        let new = |code: &&str| {
            *code == self.code || !(before.codes().contains(code) || self.chosen.contains(code))
        };
        if !after.refusal.is_empty() || after.codes().iter().any(new) {
            fail("findings stay or come", format!("{:#?}{}", after.troubles, after.refusal));
        }
        for name in ["NAME-tasks", "NAME-other", "NAME-orders", "NAME-dead"] {
            site.delete(name).await;
        }
        failures
    }
}

pub async fn follow_all(advice: &[Advice]) {
    let mut failures = Vec::new();
    for advice in advice {
        for server in advice.on {
            failures.extend(advice.follow(server).await);
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
