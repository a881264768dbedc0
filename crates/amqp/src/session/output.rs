//! The queue of bytes that a connection has yet to write.
//!
//! The session appends frames. The connection's task gets slices for a vectored write from [`Output::fill`], and
//! [`Output::advance`] then removes what the socket took.
//!
//! The broker numbers the publishes as it receives them, and confirms each by that *delivery tag*. So a publish
//! gets its tag only when its first byte is written, and until then it can be cancelled without leaving a gap.

use std::collections::VecDeque;
use std::io::IoSlice;

use bytes::{Buf, Bytes};
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::command::ChannelKey;
use crate::request::Frames;
use crate::verdict::Verdict;

/// A publish of which no byte has been written.
#[derive(Debug)]
pub(crate) struct UnwrittenPublish {
    pub(crate) key: ChannelKey,
    pub(crate) message_id: String,
    /// Deadline and serial: the key in [`Deadlines`](super::deadlines::Deadlines).
    pub(crate) due: (Instant, u64),
    pub(crate) reply: oneshot::Sender<Verdict>,
}

impl UnwrittenPublish {
    /// Returns a number that increases with each publish of the connection.
    pub(crate) fn serial(&self) -> u64 {
        self.due.1
    }
}

/// Frames that are queued, and cancelled, as one unit. Their bytes are in `Output::chunks`.
#[derive(Debug)]
struct OutputEntry {
    /// The number of chunks that are not completely written.
    chunks: usize,
    /// The number of bytes that are not written.
    left: usize,
    /// Set for a publish until its first byte is written.
    publish: Option<UnwrittenPublish>,
}

#[derive(Debug, Default)]
pub(crate) struct Output {
    entries: VecDeque<OutputEntry>,
    /// The chunks of all entries.
    chunks: VecDeque<Bytes>,
    /// Whether the first entry was partly written.
    front_started: bool,
}

impl Output {
    pub(crate) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Appends frames other than a publish. An empty buffer is ignored.
    pub(crate) fn push(&mut self, frames: Bytes) {
        if !frames.is_empty() {
            self.entries.push_back(OutputEntry { chunks: 1, left: frames.len(), publish: None });
            self.chunks.push_back(frames);
        }
    }

    pub(crate) fn push_publish(&mut self, frames: Frames, publish: UnwrittenPublish) {
        let Frames { head, rest } = frames;
        let left = head.len() + rest.iter().map(Bytes::len).sum::<usize>();
        self.entries.push_back(OutputEntry { chunks: 1 + rest.len(), left, publish: Some(publish) });
        self.chunks.push_back(head);
        self.chunks.extend(rest);
    }

    /// Fills `slices` with the next bytes to write and returns how many slices were filled.
    pub(crate) fn fill<'a>(&'a self, slices: &mut [IoSlice<'a>]) -> usize {
        let mut filled = 0;
        for (slot, chunk) in slices.iter_mut().zip(&self.chunks) {
            *slot = IoSlice::new(chunk);
            filled += 1;
        }
        filled
    }

    /// Drops the first `written` bytes; publishes whose first byte is among them go to `started`.
    pub(crate) fn advance(&mut self, mut written: usize, started: &mut Vec<UnwrittenPublish>) {
        while written > 0 {
            let (Some(entry), Some(chunk)) = (self.entries.front_mut(), self.chunks.front_mut()) else {
                return;
            };
            started.extend(entry.publish.take());
            let step = written.min(chunk.len());
            chunk.advance(step);
            written -= step;
            entry.left -= step;
            self.front_started = true;
            if chunk.is_empty() {
                self.chunks.pop_front();
                entry.chunks -= 1;
            }
            if entry.left == 0 {
                self.entries.pop_front();
                self.front_started = false;
            }
        }
    }

    /// Removes and returns the publishes that match `unwanted` and of which no byte was written.
    pub(crate) fn cancel_unwritten(
        &mut self,
        unwanted: impl Fn(&UnwrittenPublish) -> bool,
    ) -> Vec<UnwrittenPublish> {
        let mut taken = Vec::new();
        let wanted = |entry: &OutputEntry| !entry.publish.as_ref().is_some_and(&unwanted);
        if self.entries.iter().all(&wanted) {
            return taken;
        }
        let mut chunks = std::mem::take(&mut self.chunks).into_iter();
        for entry in std::mem::take(&mut self.entries) {
            let own = chunks.by_ref().take(entry.chunks);
            if wanted(&entry) {
                self.chunks.extend(own);
                self.entries.push_back(entry);
            } else {
                own.for_each(drop);
                taken.extend(entry.publish);
            }
        }
        taken
    }

    /// Discards all output after the socket has closed. Publishes must already be cancelled.
    pub(crate) fn clear_all(&mut self) {
        self.front_started = false;
        self.clear_unwritten();
    }

    /// Discards all output except the rest of a partly written entry. Publishes must already be cancelled.
    pub(crate) fn clear_unwritten(&mut self) {
        let kept = usize::from(self.front_started);
        self.entries.truncate(kept);
        self.chunks.truncate(self.entries.front().map_or(0, |entry| entry.chunks));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publish(serial: u64, rest: &[&'static [u8]]) -> (Frames, UnwrittenPublish) {
        let (reply, _) = oneshot::channel();
        let key = ChannelKey { number: 1, serial: 1 };
        let due = (Instant::now(), serial);
        let frames = Frames {
            head: Bytes::from_static(b"head"),
            rest: rest.iter().map(|part| Bytes::from_static(part)).collect(),
        };
        (frames, UnwrittenPublish { key, message_id: serial.to_string(), due, reply })
    }

    fn bytes(output: &Output) -> Vec<u8> {
        output.chunks.iter().flatten().copied().collect()
    }

    #[tokio::test]
    async fn a_publish_cannot_be_cancelled_after_its_first_byte() {
        let mut output = Output::default();
        for serial in 1..=3 {
            let (frames, queued) = publish(serial, &[b"body"]);
            output.push_publish(frames, queued);
        }
        output.push(Bytes::from_static(b"ack"));
        let mut started = Vec::new();
        output.advance(8, &mut started);
        assert_eq!(started.len(), 1, "the second publish has no byte written yet");
        output.advance(5, &mut started);
        assert_eq!(started.iter().map(|queued| queued.due.1).collect::<Vec<_>>(), [1, 2]);
        let taken = output.cancel_unwritten(|_| true);
        assert_eq!(taken.iter().map(|queued| queued.due.1).collect::<Vec<_>>(), [3]);
        assert_eq!(bytes(&output), b"odyack");
        output.clear_unwritten();
        assert_eq!(bytes(&output), b"ody");
        output.advance(3, &mut started);
        assert!(output.is_empty() && bytes(&output).is_empty());
    }

    #[tokio::test]
    async fn clearing_unwritten_output_empties_it() {
        let mut output = Output::default();
        output.push(Bytes::from_static(b"ack"));
        output.clear_unwritten();
        assert!(output.is_empty() && bytes(&output).is_empty());
    }

    #[tokio::test]
    async fn slices_follow_the_order_of_the_queue() {
        let mut output = Output::default();
        output.push(Bytes::from_static(b"a"));
        let (frames, queued) = publish(1, &[b"b", b"c"]);
        output.push_publish(frames, queued);
        let mut slices = [IoSlice::new(&[]); 3];
        assert_eq!(output.fill(&mut slices), 3);
        assert_eq!(slices.iter().map(|slice| &slice[..]).collect::<Vec<_>>().concat(), b"aheadb");
    }
}
