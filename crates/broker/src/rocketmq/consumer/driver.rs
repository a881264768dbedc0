//! The background task of a RocketMQ source. The [`Tracker`] decides what to do with each message, and this task
//! makes the calls to the proxy. It runs three kinds of them concurrently:
//!
//! - Receives, which are long polls. The broker hides each received message from other consumers for a limited
//!   time.
//! - Calls that *settle* a message (acknowledge, dead-letter or return it), or that *extend* that time. Each needs
//!   the message's receipt *handle*, which expires with the time.
//! - A periodic count of the *targets*, the brokers with readable queues of the topic. Each receive polls only one
//!   target, so their number sets the concurrency.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use consign_core::ports::SourceFailure;
use consign_core::time::Monotonic;
use consign_rocketmq::{CallError, Code, Consumer, GroupSettings, Handle, HandleKept, Received};
use tokio::sync::{Notify, watch};
use tokio::task::{JoinError, JoinSet};
use tokio::time::{Instant, sleep, sleep_until};

use super::SourceOptions;
use super::mapping::arrival;
use super::start::StartCheck;
use super::tracker::{
    Disposition, HandleAnswer, HandleCall, HandleRequest, MessageTicket, Tracker, TrackerLimits,
};
use crate::rocketmq::CONNECT_ADVICE;

/// Long-poll duration, set to the proxy's minimum. Polls outlive a crashed consumer, and messages that they
/// receive are delayed, or lost if the broker is misconfigured (see docs/guides/rocketmq.md).
const POLL: Duration = Duration::from_secs(5);
/// The most messages that a proxy returns per receive.
const RECEIVE_MAX: usize = 32;
/// Minimum number of concurrent receives, so that one is pending while another's response is read.
const RECEIVES_MIN: usize = 2;
/// Maximum number of concurrent receives.
const RECEIVES_MAX: usize = 16;
/// Interval between refreshes of the number of receive targets.
const TARGETS_INTERVAL: Duration = Duration::from_secs(30);
/// Interval between queries of the group's settings or offsets while they block receiving.
const GROUP_INTERVAL: Duration = Duration::from_secs(3);
/// Timeout of one settlement call.
const CALL_WAIT: Duration = Duration::from_secs(3);
/// Maximum number of concurrent settlement calls.
const CALLS_MAX: usize = 8;
const ACKS_PER_CALL: usize = 64;
/// How long a closing source waits for the broker. Polls must finish: cancelling one can lose a message.
pub(super) const CLOSE_WAIT: Duration = Duration::from_secs(8);
/// Initial backoff after a failed receive.
const PAUSE_MIN: Duration = Duration::from_millis(100);
const PAUSE_MAX: Duration = Duration::from_secs(5);
/// How long an ordered group waits for its settings before that counts as a failure.
const SETTINGS_WAIT: Duration = Duration::from_secs(10);
/// A failed acknowledgement is reported until another one succeeds, but for no longer than this.
const ACK_FAILURE_EXPIRES_AFTER: Duration = Duration::from_mins(1);

/// State shared by a source, its receipts and its background task.
#[derive(Debug)]
pub(super) struct SharedTracker {
    tracker: Mutex<Tracker<Handle>>,
    origin: Instant,
    /// Notified when a message may be ready.
    arrived: Notify,
    /// Notified when the background task has new work.
    work_added: Notify,
    closing: watch::Sender<bool>,
    pub ordered: bool,
    pub broker_retries: bool,
    pub dead_letter_topic: bool,
    pub failure: SourceFailure,
}

impl SharedTracker {
    pub fn new(options: &SourceOptions) -> Self {
        let SourceOptions { prefetch, invisible, ordered, .. } = *options;
        let limits = TrackerLimits { prefetch: prefetch.get().into(), invisible, ordered };
        Self {
            tracker: Mutex::new(Tracker::new(limits)),
            origin: Instant::now(),
            arrived: Notify::new(),
            work_added: Notify::new(),
            closing: watch::Sender::new(false),
            ordered,
            broker_retries: options.broker_retries,
            dead_letter_topic: options.dead_letter_topic,
            failure: SourceFailure::default(),
        }
    }

    fn tracker(&self) -> MutexGuard<'_, Tracker<Handle>> {
        self.tracker.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn moment(&self, instant: Instant) -> Monotonic {
        Monotonic::new(instant.saturating_duration_since(self.origin))
    }

    fn now(&self) -> Monotonic {
        self.moment(Instant::now())
    }

    /// Waits for the next message. Cancel safe.
    pub async fn next(&self) -> (MessageTicket, consign_core::delivery::Message) {
        if self.tracker().record_demand() {
            self.work_added.notify_one();
        }
        loop {
            let next = self.tracker().next(self.now());
            if let Some(next) = next {
                return next;
            }
            self.arrived.notified().await;
        }
    }

    /// Records the result of a delivery. Returns `false` if its handle has expired.
    pub fn settle(&self, ticket: MessageTicket, settlement: Disposition) -> bool {
        let settled = self.tracker().settle(ticket, settlement, self.now());
        self.work_added.notify_one();
        // In an ordered group, the next message may now be ready.
        self.arrived.notify_one();
        settled.is_ok()
    }

    pub fn stop(&self) {
        self.tracker().stop(self.now());
        self.work_added.notify_one();
    }

    /// Tells the background task to finish once all receipts are settled.
    pub fn close(&self) {
        self.stop();
        self.closing.send_replace(true);
        self.work_added.notify_one();
    }
}

/// The results of one call, and the time at which it was sent.
type Answered = (Vec<(MessageTicket, HandleRequest, Result<HandleAnswer<Handle>, HandleKept>)>, Instant);

/// A finished receive call.
struct Receive {
    /// The number of prefetch slots that were reserved for it.
    slots: usize,
    requested: Instant,
    result: Result<Vec<Received>, CallError>,
}

pub(super) struct SourceDriver {
    shared: Arc<SharedTracker>,
    consumer: Consumer,
    options: SourceOptions,
    settings: watch::Receiver<Option<GroupSettings>>,
    receiving: JoinSet<Receive>,
    calling: JoinSet<Answered>,
    counting: JoinSet<Result<usize, CallError>>,
    /// The number of targets at the last count.
    targets: usize,
    next_count_at: Instant,
    /// No receive starts before this time, which a failed receive postpones.
    next_receive_at: Instant,
    /// When to query the group's settings again, while they do not match the options.
    next_settings_query_at: Option<Instant>,
    /// The backoff after the next failed receive.
    pause: Duration,
    /// Why receiving fails. Each reason is logged once, so that a missing topic produces only one warning.
    receive_failure: Option<String>,
    /// Why the last acknowledgement failed, and when.
    ack_failure: Option<(String, Instant)>,
    /// When a closing source stops waiting for the broker.
    close_deadline: Option<Instant>,
}

impl SourceDriver {
    pub fn new(shared: Arc<SharedTracker>, consumer: Consumer, options: SourceOptions) -> Self {
        let now = Instant::now();
        Self {
            settings: consumer.settings(),
            shared,
            consumer,
            options,
            receiving: JoinSet::new(),
            calling: JoinSet::new(),
            counting: JoinSet::new(),
            targets: 1,
            next_count_at: now,
            next_receive_at: now,
            next_settings_query_at: None,
            pause: PAUSE_MIN,
            receive_failure: None,
            ack_failure: None,
            close_deadline: None,
        }
    }

    /// Runs until the source is closed and either all messages are settled or `CLOSE_WAIT` has passed.
    pub async fn run(mut self, check: Option<StartCheck>) {
        let shared = Arc::clone(&self.shared);
        if let Some(check) = check {
            let mut closing = shared.closing.subscribe();
            tokio::select! {
                () = Box::pin(self.wait_for_start(check)) => {}
                _ = closing.wait_for(|is_closing| *is_closing) => {}
            }
        }

        loop {
            self.start_due_work();
            self.report_failure();
            if self.is_finished() {
                break;
            }

            let wake_at = self.wake_at();
            tokio::select! {
                Some(received) = self.receiving.join_next() => self.handle_received(received),
                Some(answered) = self.calling.join_next() => self.handle_answer(answered),
                Some(counted) = self.counting.join_next() => self.handle_count(&counted),
                Ok(()) = self.settings.changed() => {}
                () = shared.work_added.notified() => {}
                () = sleep_until(wake_at) => {}
            }
            // A retry may have become due, or a message may have arrived.
            shared.arrived.notify_one();
        }

        self.consumer.close().await;
    }

    /// Waits while a receive could make the broker skip stored messages; see [`StartCheck`].
    async fn wait_for_start(&mut self, mut check: StartCheck) {
        while let Some(reason) = check.find_obstacle(&self.consumer).await {
            self.log_failure(&reason);
            self.report_failure();
            sleep(GROUP_INTERVAL).await;
        }
        self.receive_failure = None;
    }

    fn start_due_work(&mut self) {
        if !*self.shared.closing.borrow() {
            self.count_targets();
            self.start_receives();
        }
        self.start_calls();
    }

    /// Updates the failure that the source reports. A failed receive takes precedence over a failed
    /// acknowledgement.
    fn report_failure(&mut self) {
        self.ack_failure.take_if(|(_, at)| at.elapsed() >= ACK_FAILURE_EXPIRES_AFTER);
        let ack_failure = self.ack_failure.as_ref().map(|(reason, _)| reason);
        self.shared.failure.set(self.receive_failure.as_ref().or(ack_failure).cloned());
    }

    /// Returns whether the task may end. `CLOSE_WAIT` starts only when the consumer has settled its last
    /// delivery.
    fn is_finished(&mut self) -> bool {
        if !*self.shared.closing.borrow() {
            return false;
        }
        let tracker = self.shared.tracker();
        if tracker.idle() {
            return true;
        }
        if tracker.any_delivered() {
            return false;
        }
        let close_deadline = *self.close_deadline.get_or_insert_with(|| Instant::now() + CLOSE_WAIT);
        Instant::now() >= close_deadline
    }

    /// Returns the earliest time at which the loop has work without being notified.
    fn wake_at(&self) -> Instant {
        let latest = Instant::now() + TARGETS_INTERVAL;
        let tracker_timer = self.shared.tracker().next_deadline();
        let tracker_timer = tracker_timer.map(|moment| self.shared.origin + moment.since_origin());
        let in_future = |at: &Instant| *at > Instant::now();
        let receive = Some(self.next_receive_at).filter(in_future);
        let group = self.next_settings_query_at.filter(in_future);
        [tracker_timer, receive, group, self.close_deadline].into_iter().flatten().fold(latest, Instant::min)
    }

    fn count_targets(&mut self) {
        if Instant::now() >= self.next_count_at && self.counting.is_empty() {
            self.next_count_at = Instant::now() + TARGETS_INTERVAL;
            let consumer = self.consumer.clone();
            self.counting.spawn(async move { consumer.count_poll_targets(Instant::now() + CALL_WAIT).await });
        }
    }

    fn handle_count(&mut self, counted: &Result<Result<usize, CallError>, JoinError>) {
        if let Ok(Ok(targets)) = counted {
            self.targets = *targets;
        }
    }

    /// Keeps one receive pending per target, within the prefetch limit.
    fn start_receives(&mut self) {
        if Instant::now() < self.next_receive_at || !self.may_receive() {
            return;
        }
        let concurrency = self.targets.clamp(RECEIVES_MIN, RECEIVES_MAX);
        let slots_per_receive =
            (usize::from(self.options.prefetch.get()) / concurrency).clamp(1, RECEIVE_MAX);
        while self.receiving.len() < concurrency {
            let slots = self.shared.tracker().reserve(slots_per_receive);
            if slots == 0 {
                return;
            }
            let consumer = self.consumer.clone();
            let invisible = self.options.invisible;
            let max = u32::try_from(slots).expect("the count is at most RECEIVE_MAX");
            self.receiving.spawn(async move {
                let requested = Instant::now();
                let result = consumer.receive(max, invisible, POLL).await;
                Receive { slots, requested, result }
            });
        }
    }

    /// Returns whether the broker and the options agree on ordering. An unordered group delivers in parallel
    /// (apache/rocketmq#8154), and parking messages would break an ordered group's order.
    fn may_receive(&mut self) -> bool {
        let fifo_on_broker = self.settings.borrow_and_update().and_then(|settings| settings.fifo);
        let obstacle = match (self.options.ordered, fifo_on_broker) {
            (true, Some(true)) | (false, Some(false) | None) => {
                self.next_settings_query_at = None;
                return true;
            }
            (true, None) if self.shared.origin.elapsed() < SETTINGS_WAIT => return false,
            (true, None) => {
                "the proxy does not send the group's settings: check that it is reachable, and that this account \
                 may subscribe to the topic and the group"
            }
            (true, Some(false)) => {
                "the group is missing or not ordered on the broker: run `consign topology apply`, or follow \
                 the advice of consign topology check if the group exists"
            }
            (false, Some(true)) => {
                "the group is ordered on the broker but not in the config: follow the advice of consign \
                 topology check"
            }
        };
        self.log_failure(obstacle);

        // The proxy does not announce new or changed groups, so poll for the settings.
        let now = Instant::now();
        if self.next_settings_query_at.is_none_or(|at| at <= now) {
            self.consumer.ask_for_settings();
            self.next_settings_query_at = Some(now + GROUP_INTERVAL);
        }
        false
    }

    fn handle_received(&mut self, received: Result<Receive, JoinError>) {
        let Some(Receive { slots, requested, result }) = task_result(received) else { return };
        let (arrivals, failure) = match result {
            Ok(received) => (received.into_iter().map(arrival).collect(), None),
            Err(error) => (Vec::new(), Some(error)),
        };
        let requested = self.shared.moment(requested);
        let now = self.shared.now();
        self.shared.tracker().received(slots, arrivals, requested, now);
        match failure {
            None => {
                self.pause = PAUSE_MIN;
                self.receive_failure = None;
            }
            Some(error) => {
                self.log_failure(&format!("{error}; {CONNECT_ADVICE}"));
                self.next_receive_at = Instant::now() + self.pause;
                self.pause = (self.pause * 2).min(PAUSE_MAX);
            }
        }
    }

    /// Logs why the source cannot receive, and keeps the reason for `report_failure`.
    fn log_failure(&mut self, reason: &str) {
        let SourceOptions { group, topic, .. } = &self.options;
        if self.receive_failure.as_deref() == Some(reason) {
            tracing::debug!(%group, %topic, reason, "still cannot receive messages");
        } else {
            tracing::warn!(%group, %topic, reason, "cannot receive messages; retrying");
            self.receive_failure = Some(reason.to_owned());
        }
    }

    /// Starts the settlements and extensions that are due. Acknowledgements share one call.
    fn start_calls(&mut self) {
        // Timers must run even if no call can start, because an overdue one would wake the loop continuously.
        self.shared.tracker().run_timers(self.shared.now());
        while self.calling.len() < CALLS_MAX {
            let now = self.shared.now();
            let calls = self.shared.tracker().calls(ACKS_PER_CALL, now);
            if calls.is_empty() {
                return;
            }
            let acks = |call: &HandleCall<Handle>| call.request == HandleRequest::Settle(Disposition::Ack);
            let (acks, others): (Vec<_>, Vec<_>) = calls.into_iter().partition(acks);
            if !acks.is_empty() {
                self.calling.spawn(acknowledge(self.consumer.clone(), acks));
            }
            for call in others {
                let max_attempts = self.settings.borrow().and_then(|settings| settings.max_attempts);
                self.calling.spawn(settle_or_extend(self.consumer.clone(), call, max_attempts));
            }
        }
    }

    /// Passes the results of a settlement or extension call to the tracker.
    fn handle_answer(&mut self, answered: Result<Answered, JoinError>) {
        let Some((answers, sent)) = task_result(answered) else { return };
        let sent = self.shared.moment(sent);
        let now = self.shared.now();
        let mut tracker = self.shared.tracker();
        for (ticket, request, result) in answers {
            if request == HandleRequest::Settle(Disposition::Ack) {
                // An expired handle concerns only its own message.
                let error = result.as_ref().err().map(|kept| &kept.error);
                let error = error.filter(|error| error.code() != Some(Code::INVALID_RECEIPT_HANDLE));
                self.ack_failure =
                    error.map(|error| (format!("cannot acknowledge: {error}"), Instant::now()));
            }
            let answer = result.unwrap_or_else(classify);
            tracker.answered(ticket, request, answer, sent, now);
        }
    }
}

/// Returns a task's result, or `None` if the runtime is shutting down.
fn task_result<T>(task: Result<T, JoinError>) -> Option<T> {
    match task {
        Ok(done) => Some(done),
        Err(error) if error.is_cancelled() => None,
        Err(error) => panic!("a receive or settlement task panicked: {error}"),
    }
}

async fn acknowledge(consumer: Consumer, calls: Vec<HandleCall<Handle>>) -> Answered {
    let sent = Instant::now();
    let (tickets, handles): (Vec<_>, Vec<_>) =
        calls.into_iter().map(|call| (call.ticket, call.handle)).unzip();
    let results = consumer.ack_many(handles, sent + CALL_WAIT).await;
    let answers = tickets.into_iter().zip(results).map(|(ticket, result)| {
        (ticket, HandleRequest::Settle(Disposition::Ack), result.map(|()| HandleAnswer::Done))
    });
    (answers.collect(), sent)
}

/// Settles or extends one message.
async fn settle_or_extend(
    consumer: Consumer,
    call: HandleCall<Handle>,
    max_attempts: Option<u32>,
) -> Answered {
    let HandleCall { ticket, handle, request, attempt } = call;
    let sent = Instant::now();
    let deadline = sent + CALL_WAIT;
    let result = match request {
        HandleRequest::Settle(Disposition::Ack) => {
            consumer.ack(handle, deadline).await.map(|()| HandleAnswer::Done)
        }
        HandleRequest::Settle(Disposition::DeadLetter) => {
            let max_attempts = max_attempts.unwrap_or(attempt);
            let forwarded = consumer.forward_to_dead_letter(handle, attempt, max_attempts, deadline).await;
            forwarded.map(|()| HandleAnswer::Done)
        }
        HandleRequest::Settle(Disposition::Return(delay)) => {
            consumer.change_invisible(handle, delay, deadline).await.map(|_| HandleAnswer::Done)
        }
        HandleRequest::Settle(Disposition::Release) => {
            consumer.release(handle, deadline).await.map(|()| HandleAnswer::Done)
        }
        HandleRequest::Extend(duration) => {
            consumer.change_invisible(handle, duration, deadline).await.map(HandleAnswer::Extended)
        }
    };
    (vec![(ticket, request, result)], sent)
}

/// Classifies a failed call. Codes from 50000 are server errors, which are often temporary.
fn classify(kept: HandleKept) -> HandleAnswer<Handle> {
    const SERVER_ERROR_MIN: i32 = 50_000;
    let HandleKept { handle, error } = kept;
    tracing::debug!(message = handle.message_id(), %error, "cannot settle the message");
    match error.code() {
        Some(Code::INVALID_RECEIPT_HANDLE) => HandleAnswer::Expired,
        None | Some(Code::TOO_MANY_REQUESTS | Code::UNRECOGNIZED_CLIENT_TYPE) => HandleAnswer::Retry(handle),
        Some(code) if code.number() >= SERVER_ERROR_MIN => HandleAnswer::Retry(handle),
        Some(_) => HandleAnswer::Refused(handle),
    }
}
