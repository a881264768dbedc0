//! The connection's task, which is the only owner of the socket.
//!
//! The [`AmqpSession`] holds the protocol state and does no I/O. This task passes it the commands of the *handles* (the
//! connection's channels, publishers and consumers), the received frames and the time, and writes its output.

use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use bytes::BytesMut;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::mpsc;
use tokio::time::{Instant, Sleep, sleep_until, timeout};

use crate::command::ConnectionCommand;
use crate::frame::decode;
use crate::session::AmqpSession;

/// Maximum number of commands received at once, so that many publishes share one write.
const COMMANDS_PER_POLL: usize = 256;

/// Maximum number of slices per vectored write.
const SLICES_PER_WRITE: usize = 128;

/// Bytes reserved in the buffer before each read.
const READ_SIZE: usize = 64 * 1024;

/// Timeout for closing the connection after all handles were dropped.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// Timeout for shutting down the socket, which sends the TLS `close_notify`.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// The sleep duration when no timer is pending.
const IDLE: Duration = Duration::from_hours(24);

/// Moves bytes and commands between the socket, the handles and the session.
pub(super) struct SocketDriver<S> {
    stream: S,
    session: AmqpSession,
    commands: mpsc::UnboundedReceiver<ConnectionCommand>,
    batch: Vec<ConnectionCommand>,
    buffer: BytesMut,
    sleep: Pin<Box<Sleep>>,
    /// Whether the last write would have blocked.
    write_blocked: bool,
    /// Whether bytes may be buffered in a layer above the socket, such as TLS.
    unflushed: bool,
    /// Whether all handles were dropped, so that no more commands can arrive.
    handles_dropped: bool,
}

impl<S: AsyncRead + AsyncWrite + Unpin> SocketDriver<S> {
    pub(super) fn new(
        stream: S,
        session: AmqpSession,
        commands: mpsc::UnboundedReceiver<ConnectionCommand>,
        buffer: BytesMut,
    ) -> Self {
        Self {
            stream,
            session,
            commands,
            batch: Vec::with_capacity(COMMANDS_PER_POLL),
            buffer,
            sleep: Box::pin(sleep_until(Instant::now() + IDLE)),
            write_blocked: false,
            unflushed: false,
            handles_dropped: false,
        }
    }

    /// Runs until the connection has ended and all waiters have been notified.
    pub(super) async fn run(mut self) {
        // The buffer may contain frames that arrived with the end of the handshake.
        self.take_frames(Instant::now());
        loop {
            let now = Instant::now();
            self.session.on_time(now);
            if self.session.is_over(now) {
                break;
            }
            self.arm_timer(now);
            std::future::poll_fn(|context| self.poll(context)).await;
        }
        // Close the command channel, then fail the remaining commands. This must use `recv`: `try_recv` would
        // miss a command that another thread is enqueuing, and its sender would wait forever.
        self.commands.close();
        while let Some(command) = self.commands.recv().await {
            self.session.refuse_command(command);
        }
        // A failed shutdown is harmless.
        drop(timeout(SHUTDOWN_TIMEOUT, self.stream.shutdown()).await);
    }

    /// Resets the timer only if it has fired or the new deadline is earlier. Deadlines change with every
    /// publish, and resetting a timer is not free.
    fn arm_timer(&mut self, now: Instant) {
        let wake = self.session.next_wake().unwrap_or(now + IDLE);
        if self.sleep.is_elapsed() || wake < self.sleep.deadline() {
            self.sleep.as_mut().reset(wake);
        }
    }

    /// Polls commands, writes and reads once each, and is ready if any made progress. Commands come first so
    /// that they share a write. Cancel safe: each step is reported to the session immediately.
    fn poll(&mut self, context: &mut Context<'_>) -> Poll<()> {
        let commands = self.poll_commands(context);
        let write = self.poll_write(context);
        let read = self.poll_read(context);
        if commands.is_ready() || write.is_ready() || read.is_ready() {
            return Poll::Ready(());
        }
        self.sleep.as_mut().poll(context)
    }

    fn poll_commands(&mut self, context: &mut Context<'_>) -> Poll<()> {
        if self.handles_dropped {
            return Poll::Pending;
        }
        let received = ready!(self.commands.poll_recv_many(context, &mut self.batch, COMMANDS_PER_POLL));
        let now = Instant::now();
        if received == 0 {
            self.handles_dropped = true;
            self.session.start_close(now + CLOSE_TIMEOUT);
        }
        for command in self.batch.drain(..) {
            self.session.on_command(command, now);
        }
        Poll::Ready(())
    }

    /// Writes the session's output, or flushes the stream once all output is written.
    fn poll_write(&mut self, context: &mut Context<'_>) -> Poll<()> {
        // While the socket is full, let acks accumulate so that they can be combined.
        if !self.write_blocked || self.session.output().is_empty() {
            self.session.flush_acks();
        }

        let mut stream = Pin::new(&mut self.stream);
        let result = if self.session.output().is_empty() {
            if !self.unflushed {
                return Poll::Pending;
            }
            ready!(stream.poll_flush(context)).map(|()| 0)
        } else {
            let mut slices = [IoSlice::new(&[]); SLICES_PER_WRITE];
            let filled = self.session.output().fill(&mut slices);
            let written = stream.as_mut().poll_write_vectored(context, &slices[..filled]);
            self.write_blocked = written.is_pending();
            match ready!(written) {
                Ok(0) => Err(io::ErrorKind::WriteZero.into()),
                other => other,
            }
        };

        let now = Instant::now();
        match result {
            Ok(written) => {
                self.unflushed = written > 0;
                self.session.on_written(written, now);
            }
            Err(error) => {
                // Read any remaining frames, because the server may have sent a reason before disconnecting.
                while self.session.is_reading() && self.poll_read(context).is_ready() {}
                self.session.on_lost(format!("writing failed: {error}"), now);
            }
        }
        Poll::Ready(())
    }

    fn poll_read(&mut self, context: &mut Context<'_>) -> Poll<()> {
        // No waker is needed here: settling a delivery sends a command, which wakes this task.
        if !self.session.is_reading() || self.session.is_full() {
            return Poll::Pending;
        }
        // Process frames that were left in the buffer when a consumer reached its byte limit.
        if self.take_frames(Instant::now()) {
            return Poll::Ready(());
        }
        self.buffer.reserve(READ_SIZE);
        // `read_buf` is cancel safe, so the future can be dropped while pending.
        let result = ready!(pin!(self.stream.read_buf(&mut self.buffer)).poll(context));
        let now = Instant::now();
        match result {
            Ok(0) => self.session.on_lost("the server closed the socket".to_owned(), now),
            Ok(_) => {
                self.session.on_read(now);
                self.take_frames(now);
            }
            Err(error) => self.session.on_lost(format!("reading failed: {error}"), now),
        }
        Poll::Ready(())
    }

    /// Processes complete frames until a consumer is full. Returns whether any frame was processed.
    fn take_frames(&mut self, now: Instant) -> bool {
        let mut taken = false;
        while self.session.is_reading() && !self.session.is_full() {
            let result = match decode(&mut self.buffer, self.session.frame_max()) {
                Ok(None) => break,
                Ok(Some(frame)) => self.session.on_frame(&frame, now),
                Err(fatal) => Err(fatal),
            };
            if let Err(fatal) = result {
                self.session.fail(fatal, now);
            }
            taken = true;
        }
        taken
    }
}
