//! Test cases that provoke a RabbitMQ topology finding, follow its fix, and check that the finding is gone.

use consign_amqp::{FieldTable, FieldValue, QueueDeclaration};

use consign_testkit::servers::rabbitmq_variables;

use super::{V3, V4, V43, apply_topology, check_topology, delete_object, force_topology};
use crate::harness::{Broker, Deployment};

pub const ALL: &[&str] = &[V3, V4, V43];
pub const FROM_4: &[&str] = &[V4, V43];
pub const BEFORE_43: &[&str] = &[V3, V4];

#[derive(Default)]
pub struct Advice {
    /// The finding code or, for an invalid config, the key that the error names.
    code: &'static str,
    on: &'static [&'static str],
    /// The topology that already exists on the broker. NAME is replaced by a unique name.
    there: String,
    /// The arguments of a queue NAME-tasks that another tool has declared before.
    foreign_queue: Option<FieldTable>,
    wrong: String,
    /// Text that the fix must contain.
    says: String,
    delete: &'static [&'static str],
    right: String,
    /// Warnings that are expected to remain after the fix.
    chosen: &'static [&'static str],
}

/// Creates a case in which the topology `wrong` causes the finding `code` on the servers `on`.
pub fn advice(code: &'static str, on: &'static [&'static str], wrong: String) -> Advice {
    Advice { code, on, wrong, ..Advice::default() }
}

impl Advice {
    /// Expects a fix that contains `says`, and follows it by applying the topology `right`.
    pub fn fix(self, says: &str, right: String) -> Self {
        Self { says: says.into(), right, ..self }
    }

    /// Like [`Advice::fix`], for a queue that already exists and that the fix must also say to delete.
    pub fn fix_and_recreate(self, says: &str, right: String) -> Self {
        let says = format!("{says}; if the queue exists, delete it when it is empty");
        self.existing(&["NAME-tasks"]).fix(&says, right)
    }

    /// Applies the wrong topology first, so that the fix must delete the objects in `delete`.
    pub fn existing(self, delete: &'static [&'static str]) -> Self {
        Self { there: self.wrong.clone(), delete, ..self }
    }

    pub fn beside(self, there: String) -> Self {
        Self { there, ..self }
    }

    /// Declares NAME-tasks as a quorum queue without a dead-letter queue, which consign would not create.
    pub fn on_unprotected_queue(self, delivery_limit: Option<i64>) -> Self {
        let limit = delivery_limit.map(|limit| ("x-delivery-limit".to_owned(), FieldValue::Int(limit)));
        let arguments = [("x-queue-type".to_owned(), "quorum".into())].into_iter().chain(limit);
        Self { foreign_queue: Some(arguments.collect()), ..self }
    }

    pub const fn deleting(mut self, delete: &'static [&'static str]) -> Self {
        self.delete = delete;
        self
    }

    pub const fn choosing(mut self, chosen: &'static [&'static str]) -> Self {
        self.chosen = chosen;
        self
    }

    /// Runs the case on one server and returns the failures.
    async fn follow(&self, server: &'static str) -> Vec<String> {
        let deployment = Deployment::on_sqlite(Broker::RabbitMqAt(server));
        let mut failures = Vec::new();
        let mut fail = |what: &str, seen: String| {
            failures.push(format!("{server} {} ({}): {what}: {seen}", self.code, self.says));
        };
        if let Some(arguments) = self.foreign_queue.clone() {
            let declaration =
                QueueDeclaration { durable: true, exclusive: false, auto_delete: false, arguments };
            let name = format!("{}-tasks", deployment.name);
            super::open_channel(&deployment).await.queue_declare(&name, &declaration).await.unwrap();
        }
        if !self.there.is_empty() {
            let applied = force_topology(&deployment, &self.there);
            if applied.code != 0 {
                fail("cannot create the initial topology", applied.stderr);
            }
        }
        let before = check_topology(&deployment, &self.wrong);
        let says = self.says.replace("NAME", &deployment.name);
        let reported = if before.refusal.is_empty() {
            before.fixes(self.code).iter().any(|fix| fix.contains(&says))
        } else {
            before.refusal.contains(self.code) && before.refusal.contains(&says)
        };
        if !reported {
            fail("the expected fix is not reported", format!("{:#?}{}", before.problems, before.refusal));
        }
        for name in self.delete {
            delete_object(&deployment, name).await;
        }
        let applied = apply_topology(&deployment, &self.right);
        if applied.code != 0 {
            fail("cannot apply the fixed topology", applied.stderr);
        }
        let after = check_topology(&deployment, &self.right);
        let new = |code: &&str| {
            *code == self.code || !(before.codes().contains(code) || self.chosen.contains(code))
        };
        if !after.refusal.is_empty() || after.codes().iter().any(new) {
            fail("unexpected findings after the fix", format!("{:#?}{}", after.problems, after.refusal));
        }
        for name in ["NAME-tasks", "NAME-tasks-dead", "NAME-other", "NAME-orders", "NAME-dead"] {
            delete_object(&deployment, name).await;
        }
        failures
    }
}

/// Runs each case on those of its servers that this run has.
pub async fn follow_all(advice: &[Advice]) {
    let mut failures = Vec::new();
    assert!(advice.iter().any(|advice| advice.on.contains(&V4)), "without --full, no case would run");
    for advice in advice {
        for server in advice.on.iter().filter(|server| rabbitmq_variables().contains(server)) {
            failures.extend(advice.follow(server).await);
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
