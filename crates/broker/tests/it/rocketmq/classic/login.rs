//! The check of a destination's credentials.

use consign_broker::admin::LoginAnswer;
use consign_broker::rocketmq::login::try_classic_login;

use super::admin_of;
use super::peer::{NameServer, listen};

#[tokio::test]
async fn a_login_is_refused_only_if_a_master_rejects_it_and_none_accepts_it() {
    // RocketMQ 5 refuses with 16, and RocketMQ 4 with 1. A busy broker answers 2.
    let cases = [
        ([16, 16], Some(LoginAnswer::Refused)),
        ([1, 2], Some(LoginAnswer::Refused)),
        ([16, 0], Some(LoginAnswer::Accepted)),
        ([2, 2], None),
    ];
    for (codes, expected) in cases {
        let (first, _first_task) = listen(move |request| request.answer(codes[0])).await;
        let (second, _second_task) = listen(move |request| request.answer(codes[1])).await;
        let name_server = NameServer::start().await;
        name_server.set_route("orders", &[("a", &first), ("b", &second)]);

        assert_eq!(try_classic_login(&admin_of(&name_server.address)).await.ok(), expected, "{codes:?}");
    }
}
