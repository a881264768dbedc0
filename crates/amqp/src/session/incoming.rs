//! Handles the methods and messages that the server sends.
//!
//! In AMQP, a *method* is a protocol command. A message arrives as a method frame, a header frame and any
//! number of body frames, which an [`Assembly`] collects. Returning [`Fatal`] closes the whole connection,
//! while `abort_channel` closes only one channel.

use super::channel::Delivered;
use super::content::{Assembly, AssemblyProgress};
use super::{AmqpSession, FLOW_STOPPED, blocked_text, requested_close};
use crate::command::ChannelKey;
use crate::confirms::Violation;
use crate::error::{ChannelError, CloseReason, ClosedBy};
use crate::frame::{Fatal, Frame, FrameKind};
use crate::method::{self, RawContent, ServerMethod};
use crate::request;

use tokio::time::Instant;

impl AmqpSession {
    /// Handles a method on channel 0, which concerns the whole connection.
    pub(super) fn on_connection_method(&mut self, method: ServerMethod, now: Instant) -> Result<(), Fatal> {
        match method {
            ServerMethod::ConnectionClose { code, text } => {
                self.finish(CloseReason { code, text, by: ClosedBy::Server }, now);
                self.output.push(request::bare_method(0, method::CONNECTION_CLOSE_OK));
            }
            ServerMethod::ConnectionCloseOk => self.finish(requested_close("closed on request"), now),
            ServerMethod::Blocked { reason } => {
                self.refuse_queued(&blocked_text(&reason), |_| true);
                self.blocked.send_replace(Some(reason));
            }
            ServerMethod::Unblocked => {
                self.blocked.send_replace(None);
            }
            other => return Err(Fatal::unexpected(format!("method {} on channel 0", other.id()))),
        }
        Ok(())
    }

    /// Handles a method on the channel `number`. A closing channel ignores all but the close handshake.
    pub(super) fn on_method(&mut self, number: u16, method: ServerMethod) -> Result<(), Fatal> {
        let Some(channel) = self.channels.get_mut(&number) else {
            return Err(unknown_channel(number));
        };
        if channel.closing {
            match method {
                ServerMethod::ChannelCloseOk => drop(self.channels.remove(&number)),
                // Both sides closed the channel at once, so each must confirm the other's close.
                ServerMethod::ChannelClose { .. } => {
                    self.output.push(request::bare_method(number, method::CHANNEL_CLOSE_OK));
                }
                _ => {}
            }
            return Ok(());
        }
        if channel.content.is_some() {
            let text = format!("method {} in the middle of a message", method.id());
            return Err(Fatal::unexpected(text));
        }

        match method {
            ServerMethod::Ack { tag, multiple } => {
                let result = channel.on_confirm(tag, multiple, true, &mut self.deadlines);
                self.abort_on_violation(number, result);
            }
            ServerMethod::Nack { tag, multiple } => {
                let result = channel.on_confirm(tag, multiple, false, &mut self.deadlines);
                self.abort_on_violation(number, result);
            }
            ServerMethod::Return { .. } | ServerMethod::Deliver(_) | ServerMethod::GetOk(_) => {
                channel.content = Some(Assembly::new(method));
            }
            ServerMethod::ChannelClose { code, text } => {
                self.end_channel(number, &ChannelError::Closed { code, text });
                self.channels.remove(&number);
                self.output.push(request::bare_method(number, method::CHANNEL_CLOSE_OK));
            }
            ServerMethod::Flow { active } => {
                channel.flowing = active;
                let ChannelKey { serial, .. } = channel.key;
                if !active {
                    self.refuse_queued(FLOW_STOPPED, |queued| queued.key.serial == serial);
                }
                let flow_ok = request::fixed_method(number, method::CHANNEL_FLOW_OK, &[u8::from(active)]);
                self.output.push(flow_ok);
            }
            ServerMethod::Cancel { consumer_tag, no_wait } => {
                channel.on_cancel();
                if !no_wait {
                    self.output.push(request::cancel_ok(number, &consumer_tag));
                }
            }
            answer => channel.on_reply(answer, None)?,
        }
        Ok(())
    }

    /// Adds a header or body frame to the message that the channel is receiving.
    pub(super) fn on_content(&mut self, number: u16, frame: &Frame) -> Result<(), Fatal> {
        let Some(channel) = self.channels.get_mut(&number) else {
            return Err(unknown_channel(number));
        };
        if channel.closing {
            return Ok(());
        }
        let Some(assembly) = channel.content.take() else {
            return Err(Fatal::unexpected("a content frame without a preceding method"));
        };

        let progress = match frame.kind {
            FrameKind::Header => assembly.on_header(&frame.payload)?,
            _ => assembly.on_body(&frame.payload)?,
        };
        match progress {
            AssemblyProgress::Incomplete(assembly) => {
                channel.content = Some(assembly);
                Ok(())
            }
            AssemblyProgress::Complete(method, content) => self.on_message(number, method, content),
            AssemblyProgress::TooLarge(size) => {
                self.abort_channel(
                    number,
                    &format!("a message of {size} bytes exceeds the client's size limit"),
                );
                Ok(())
            }
        }
    }

    /// Handles a complete message: a returned publish, a delivery, or the reply to `basic.get`.
    fn on_message(&mut self, number: u16, method: ServerMethod, content: RawContent) -> Result<(), Fatal> {
        let Some(channel) = self.channels.get_mut(&number) else {
            return Err(unknown_channel(number));
        };
        match method {
            ServerMethod::Return { code, text } => {
                let result = channel.on_return(code, &text, &content);
                self.abort_on_violation(number, result);
            }
            ServerMethod::Deliver(origin) => match channel.deliver(origin, content)? {
                Delivered::Accepted => {}
                Delivered::Excess => {
                    self.abort_channel(number, "the broker sent more than the prefetch allows");
                }
                Delivered::OutOfOrder => self.abort_channel(number, TAG_OUT_OF_ORDER),
            },
            // The guard also records the delivery. With a valid tag, the message goes on to the next arm.
            ServerMethod::GetOk(origin)
                if !channel.unsettled.deliver(origin.tag.get(), content.body.len()) =>
            {
                self.abort_channel(number, TAG_OUT_OF_ORDER);
            }
            fetched => channel.on_reply(fetched, Some(content))?,
        }
        Ok(())
    }

    /// Closes the channel if the server broke the rules of publisher confirms.
    fn abort_on_violation(&mut self, number: u16, result: Result<(), Violation>) {
        if let Err(violation) = result {
            self.abort_channel(number, &violation.to_string());
        }
    }
}

const TAG_OUT_OF_ORDER: &str = "the broker sent a delivery tag that did not increase";

fn unknown_channel(number: u16) -> Fatal {
    Fatal { code: 504, text: format!("channel {number} is not open") }
}
