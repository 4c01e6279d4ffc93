//! The schema id prefix of outgoing messages.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};

use flott_schema::{Error, Result};

use crate::client::{Call, Registry};
use crate::schema::Draft;

/// A sink's schema registration. Each task has a clone; the registry is queried once.
pub struct Registration {
    registry: Registry,
    subject: String,
    draft: Draft,
    has_to_be_there: bool,
    /// The message prefix, once the id is known.
    frame: Option<Vec<u8>>,
    call: Option<Call<u64>>,
}

impl Registration {
    /// Registers `draft` under `subject` before the first message.
    pub fn new(registry: Registry, subject: String, draft: Draft) -> Self {
        Registration { registry, subject, draft, has_to_be_there: false, frame: None, call: None }
    }

    /// Disables registration: the schema must already be registered.
    #[must_use]
    pub fn has_to_be_there(mut self) -> Self {
        self.has_to_be_there = true;
        self
    }

    /// Rejects invalid settings.
    pub fn check(&self) -> Result<()> {
        self.registry.check()
    }

    /// The message prefix; `None` until `poll_ready` is ready.
    #[inline]
    pub fn frame(&self) -> Option<&[u8]> {
        self.frame.as_deref()
    }

    /// Waits for the id.
    pub fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<Result<()>> {
        if self.frame.is_some() {
            return Poll::Ready(Ok(()));
        }
        let call = self.call.get_or_insert_with(|| match self.has_to_be_there {
            true => self.registry.find(&self.subject, self.draft.clone()),
            false => self.registry.register(&self.subject, self.draft.clone()),
        });
        let Poll::Ready(answer) = Pin::new(call).poll(cx) else { return Poll::Pending };
        self.call = None;
        let id = answer?;
        let mut frame = Vec::new();
        self.registry.frame_of_messages().write(id, &mut frame).ok_or_else(|| {
            Error::configuration(format!(
                "schema registry {}: its id {id} does not fit four bytes",
                self.registry.url()
            ))
            .with_remedy("choose frame(Frame::Long), on the reading side too")
        })?;
        self.frame = Some(frame);
        Poll::Ready(Ok(()))
    }
}

impl Clone for Registration {
    fn clone(&self) -> Self {
        Registration {
            registry: self.registry.clone(),
            subject: self.subject.clone(),
            draft: self.draft.clone(),
            has_to_be_there: self.has_to_be_there,
            frame: self.frame.clone(),
            call: None,
        }
    }
}
