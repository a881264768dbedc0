//! Progress while one route keeps failing. `crate::progress` has the faults and the bounds.

use crate::progress::{DELAY_MAX, FailingRoute, HEALTHY_EVENTS, LastingFault, SHARE};
use crate::trace::Actor;

use super::Scenario;
use super::environment::Environment;

impl Scenario<'_> {
    /// Checks L15 and L16 for a share of the seeds. All earlier faults and work must have ended.
    pub fn check_progress(&mut self) {
        // Only a part of the seeds have a source table.
        if !self.environment.borrow_mut().draw.chance(3 * SHARE) {
            return;
        }
        // Let the pauses and circuits of the earlier faults end.
        self.environment.borrow_mut().commit_healthy_events();
        self.run_until_finished(|_| {});

        let mut environment = self.environment.borrow_mut();
        let now = environment.log.now;
        environment.log.note(Actor::Broker(0), "a route begins to fail", None, 0);
        let route = FailingRoute::draw(&mut environment.draw, now);
        let first_aggregate = environment.unused_aggregate();
        // A missing queue holds back no other route key, not even in the same aggregate.
        let shares_aggregate = route.fault == LastingFault::MissingQueue && !self.setup.is_ordered();
        for place in 0..route.backlog(&mut environment.draw) {
            let event = environment.commit_on_route(
                first_aggregate + place / 2,
                if route.has_own_route() { "failing" } else { "healthy" },
            );
            environment.history.events[event].meets_lasting_fault = true;
            environment.history.events[event].may_be_overtaken |= shares_aggregate && place < 2;
        }
        drop(environment);
        self.failing_route = Some(route);
        for _ in 0..HEALTHY_EVENTS {
            let aggregate =
                if shares_aggregate { first_aggregate } else { self.environment.borrow().unused_aggregate() };
            let event = self.environment.borrow_mut().commit_on_route(aggregate, "healthy");
            self.run_for(DELAY_MAX);
            let Environment { log, history, .. } = &mut *self.environment.borrow_mut();
            let route = self.failing_route.as_ref().expect("the fault lasts");
            route.check(log, event, history.events[event].arrived != 0, 1, self.setup.settings.window);
        }
        self.failing_route = None;
        self.run_until_finished(|_| {});
    }
}

impl Environment {
    fn commit_on_route(&mut self, aggregate: usize, route_key: &'static str) -> usize {
        let event = self.create_event_for(0, Some(aggregate), None);
        self.history.events[event].route_key = Some(route_key);
        self.commit(event);
        event
    }
}
