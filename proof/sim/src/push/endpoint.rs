//! The application's endpoint, which follows the marker protocol of the client packages (`docs/reference/clients.md`).
//!
//! A handler locks its event's marker while it runs, and commits the marker with its effect. Neither a timeout nor a
//! closed connection stops it.

use std::time::Duration;

use crate::trace::Actor;

use super::response::Response;
use super::run::{Request, Run, Step};
use super::scenario::{Payload, Symptom};
use super::situations::Met;

/// How long a request waits for a locked marker.
const LOCK_WAIT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Marker {
    Absent,
    Locked,
    Committed,
}

impl Run<'_> {
    pub(super) fn receive_request(&mut self, request: Request) {
        match self.symptom_of(request.row) {
            Some(Symptom::Responds(response)) => self.respond(request, response),
            _ if self.events[request.row].marker == Marker::Locked => {
                self.schedule(LOCK_WAIT, Step::LockWaitEnds(request));
            }
            _ => self.lock_marker(request),
        }
    }

    /// Starts the handler, unless the event is a duplicate or another handler still has the lock.
    pub(super) fn lock_marker(&mut self, request: Request) {
        match self.events[request.row].marker {
            Marker::Absent => self.start_handler(request),
            Marker::Locked => self.respond(request, Response::MarkerLocked),
            Marker::Committed => {
                self.log.met.meet(Met::Duplicate);
                self.respond(request, Response::Accepted);
            }
        }
    }

    fn start_handler(&mut self, request: Request) {
        let symptom = self.symptom_of(request.row);
        let event = &mut self.events[request.row];
        event.marker = Marker::Locked;
        event.handler_runs += 1;

        let duration = self.scenario.durations[event.plan.event_type];
        let (duration, response) = match (symptom, event.plan.payload) {
            (Some(Symptom::Hangs(duration)), _) => (duration, Response::Error),
            (_, Payload::Early(delay)) if event.handler_runs == 1 => (duration, Response::RetryLater(delay)),
            (_, Payload::Healthy | Payload::Early(_)) => (duration, Response::Accepted),
            (_, Payload::Failing) => (duration, Response::Error),
            (_, Payload::Rejected) => (duration, Response::Rejected),
        };
        self.log.note(Actor::Consumer(0), "starts a handler", Some(request.row), 0);
        self.schedule(duration, Step::HandlerEnds(request, response));
    }

    pub(super) fn end_handler(&mut self, request: Request, response: Response) {
        let commits = response == Response::Accepted;
        self.events[request.row].marker = if commits { Marker::Committed } else { Marker::Absent };
        self.store.row_mut(request.row).copies_since_reset += u32::from(commits);
        self.log.note(
            Actor::Consumer(0),
            if commits { "commits" } else { "rolls back" },
            Some(request.row),
            0,
        );
        let has_relay_ended = self.process_of(request.sender).is_none();
        self.log.met.meet_if(has_relay_ended, Met::HandlerOutlivedRelay);
        self.respond(request, response);
    }

    fn respond(&mut self, request: Request, response: Response) {
        let delay = self.span(5);
        self.schedule(delay, Step::Response(request, response));
    }

    fn symptom_of(&self, row: usize) -> Option<Symptom> {
        self.scenario.symptom(self.events[row].plan.event_type, self.elapsed())
    }
}
