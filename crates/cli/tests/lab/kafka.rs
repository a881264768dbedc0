//! The lab's scenarios that only Kafka has.

use consign_testkit::servers::environment;

use super::{assert_proven, lab, text};

#[test]
#[ignore = "needs PostgreSQL and Kafka (--full)"]
fn an_early_offset_loses_an_effect_and_a_rebalance_doubles_one_only_without_consign() {
    let ids = ["offset-before-transaction", "rebalance-in-transaction"];
    let [postgres, kafka] = ["CONSIGN_TEST_POSTGRES_URL", "CONSIGN_TEST_KAFKA_URL"].map(environment);

    let output =
        lab(&["--json", "--postgres", &postgres, "--kafka", &kafka, "--only", ids[0], "--only", ids[1]]);

    assert!(output.status.success(), "{}{}", text(&output.stdout), text(&output.stderr));
    assert_proven(&output, "kafka", &ids);
}
