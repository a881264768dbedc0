//! The log lines for the relay engine's reports.

use consign_core::event::EventId;
use consign_core::failure::FailureReason;
use consign_core::outcome::without_body;
use consign_core::relay::{CallTrouble, Report};
use consign_core::route::DestinationName;
use consign_core::systemic::SPACE_IN_ROUTE_KEY;
use consign_store::status::route_name;

const CIRCUIT_OPENED: &str =
    "circuit opened for this destination after repeated failures: events wait until a probe succeeds";

pub(super) fn log_report(outbox: &str, report: &Report) {
    match report {
        Report::NoRoute(id, why) => {
            tracing::error!(
                outbox,
                event_id = %id,
                why,
                "no route matches this event, so it stays in the outbox; add a route to the config. \
                 Other events of this type are not logged for a minute"
            );
        }
        Report::SetAside(event_type) => log_set_aside(outbox, event_type),
        Report::Unroutable(id, destination, why) => {
            tracing::error!(
                outbox,
                event_id = %id,
                %destination,
                why = without_body(why),
                "message was unroutable and is retried. {} Other events of this type are not logged for a minute",
                unroutable_advice(why)
            );
        }
        Report::Dead(id, why) => {
            tracing::error!(
                outbox, event_id = %id, why = without_body(why),
                "event was marked DEAD and will not be retried; see `consign dead list`"
            );
        }
        Report::Accused(id, destination, why) => tracing::error!(
            outbox,
            event_id = %id,
            %destination,
            why = without_body(why),
            "the destination did not accept this event; it is retried, and becomes a dead letter if it keeps \
             failing while other events succeed. Other events of this type are not logged for a minute"
        ),
        Report::Paused(route, why) => tracing::error!(
            outbox,
            way = route_name(route).replace(SPACE_IN_ROUTE_KEY, " "),
            why = without_body(why),
            "route paused because {}; see `consign status`",
            pause_explanation(why)
        ),
        Report::Calls { trouble, destination, event, status, why } => {
            log_calls(outbox, *trouble, destination, event.as_ref(), *status, without_body(why));
        }
        Report::LeaseLost(id) => tracing::warn!(
            outbox,
            event_id = %id,
            "the lease of this event could not be renewed in time, so another relay may call it while this call \
             is still running"
        ),
        Report::Unreadable(id, why) => tracing::error!(
            outbox,
            event_id = %id,
            why,
            "many events cannot be read and none has been sent since, so they stay in the outbox; check \
             the column mapping in the config. Other unreadable events are not logged for a minute"
        ),
        Report::Resumed(route) => tracing::info!(
            outbox,
            way = route_name(route).replace(SPACE_IN_ROUTE_KEY, " "),
            "route resumed: its events are being published again"
        ),
        Report::CircuitOpened(destination, why) => {
            tracing::warn!(outbox, %destination, why = without_body(why), "{CIRCUIT_OPENED}");
        }
        Report::Available(destination) => {
            tracing::info!(outbox, %destination, "destination is available");
        }
        Report::Unavailable(destination, why) => {
            tracing::warn!(
                outbox, %destination, why,
                "destination is unavailable; its events wait in the outbox"
            );
        }
        Report::Fenced(id) => tracing::warn!(
            outbox,
            event_id = %id,
            "publish result was not recorded because this relay no longer holds the event's lease; the \
             event may be published twice"
        ),
        Report::Quarantined(destination, why) => tracing::warn!(
            outbox,
            %destination,
            why,
            "the broker closed the channel; its messages are retried one at a time to find the cause"
        ),
        Report::Unsettled(id, status, error) => tracing::error!(
            outbox,
            event_id = %id,
            status,
            %error,
            "the database rejected the status update for this event; other events are not affected; run \
             `consign doctor`"
        ),
        Report::Store(what, error) => {
            tracing::warn!(outbox, unit = what, %error, "database operation failed; retrying");
        }
    }
}

fn log_set_aside(outbox: &str, event_type: &str) {
    tracing::warn!(
        outbox,
        event_type,
        "events of this type have been unroutable for a minute, so later events of other types no longer wait for them. Add \
         their binding or topic, or give their route `subscribers = \"optional\"`"
    );
}

fn log_calls(
    outbox: &str,
    trouble: CallTrouble,
    destination: &DestinationName,
    event: Option<&(EventId, String)>,
    status: Option<u16>,
    why: &str,
) {
    let event_id = event.map(|(id, _)| tracing::field::display(id));
    let event_type = event.map(|(_, event_type)| event_type.as_str());
    // A firewall can return these statuses for single events, so only an outage gets the advice.
    let advice = |text| if matches!(status, Some(401 | 403 | 407)) { text } else { "" };
    match trouble {
        CallTrouble::EventFails => tracing::error!(
            outbox, event_id, %destination, why,
            "the destination did not accept this event; it is retried, and becomes a dead letter if it keeps \
             failing while other events succeed. Other events of this type are not logged for a minute"
        ),
        CallTrouble::TypeFails => tracing::error!(
            outbox, event_id, event_type, %destination, why,
            "the handler fails for this event type; each event is retried after its backoff, and all follow once one \
             succeeds; see `consign status`"
        ),
        CallTrouble::TypePaused => {
            tracing::info!(outbox, event_type, %destination, why, "the receiver has asked for a pause, so this event type waits");
        }
        CallTrouble::EndpointFails => tracing::warn!(
            outbox, %destination, why,
            "all recent pushes to this destination have failed; they are retried, and all follow once one succeeds{}",
            advice("; if no push succeeds, check that the handler has a key of `signing_files`, and needs no other login")
        ),
        CallTrouble::ProviderFails => tracing::warn!(
            outbox, %destination, why,
            "{CIRCUIT_OPENED}{}",
            advice("; if no event succeeds, correct `auth_file`, or correct `auth` and send SIGHUP")
        ),
    }
}

fn pause_explanation(why: &str) -> &'static str {
    if matches!(FailureReason::parse(why), FailureReason::RouteRefused(_)) {
        "the broker refuses its events; they are sent as fast as the queues of this route key accept them, so check \
         those queues and their consumers"
    } else {
        "events of many aggregates are failing; one event at a time is retried, and publishing resumes automatically \
         once you fix the destination or the route"
    }
}

fn unroutable_advice(reason: &str) -> &'static str {
    if FailureReason::parse(reason).is_denial() {
        return "Access was denied: correct the permission or the key's policy that `why` names.";
    }
    "For a broker, the config needs a binding or topic for this route key: add the binding or correct the route, then \
     run `consign topology apply`. For an HTTP destination, check `url`."
}
