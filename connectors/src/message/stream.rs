//! Applies formats to streams, for messages from connectors without format support, such as sockets or files.

use flott_dataflow::api::DataStream;
use flott_dataflow::batch::{Batch, Record};
use flott_dataflow::context::OperatorContext;
use flott_dataflow::operator::{Collector, Operator};
use flott_schema::{Error, Result};

use super::{MessageDecoder, MessageFormat, Taken};
use crate::bad_record::{BadRecords, OnBadRecord, Place, Undecodable};

/// Streams of messages, as strings or bytes.
pub trait DecodeMessages {
    /// Decodes each message. Records have the timestamp of their message.
    ///
    /// ```
    /// use flott_connectors::change::ChangeMessages;
    /// use flott_connectors::message::DecodeMessages;
    /// use flott_connectors::{Connectors, OnBadRecord, SinkConnectors};
    /// # let env = flott_dataflow::api::StreamEnv::new();
    /// let lines = env.socket_text("localhost", 9999);
    /// let format = ChangeMessages::<(u64, String)>::maxwell();
    /// lines.decode(format, OnBadRecord::SkipAndCount).map(|change| change.after).print_debug();
    /// ```
    fn decode<F: MessageFormat + Sync>(&self, format: F, on_bad_record: OnBadRecord)
    -> DataStream<F::Record>;
}

impl<M: Record + AsRef<[u8]>> DecodeMessages for DataStream<M> {
    fn decode<F: MessageFormat + Sync>(
        &self,
        format: F,
        on_bad_record: OnBadRecord,
    ) -> DataStream<F::Record> {
        self.transform("Decode", move |ctx| {
            format.check()?;
            on_bad_record.check()?;
            Ok(Decode::<M, F::Decoder>::new(format.decoder()?, on_bad_record.clone(), ctx))
        })
    }
}

/// Decodes a stream of messages.
pub struct Decode<M, D: MessageDecoder> {
    decoder: D,
    /// The records of the current message.
    records: Vec<D::Record>,
    bad: BadRecords,
    name: String,
    message: std::marker::PhantomData<fn(M)>,
}

impl<M, D: MessageDecoder> Decode<M, D> {
    /// `policy` handles bad messages.
    pub fn new(decoder: D, policy: OnBadRecord, ctx: &OperatorContext) -> Self {
        Decode {
            decoder,
            records: Vec::new(),
            bad: BadRecords::new(policy, ctx.metrics.clone()),
            name: format!("operator '{}'", ctx.name),
            message: std::marker::PhantomData,
        }
    }

    #[cold]
    fn reject(&mut self, why: &Undecodable, message: &[u8]) -> Result<()> {
        self.bad.reject(Place { origin: &self.name, line: None, offset: None }, why, message)
    }
}

impl<M: AsRef<[u8]> + 'static, D: MessageDecoder> Operator for Decode<M, D>
where
    D::Record: 'static,
{
    type In = M;
    type Out = D::Record;

    fn process(&mut self, batch: Batch<M>, out: &mut Collector<D::Record>) -> Result<()> {
        let mut last = None;
        for (message, timestamp) in batch {
            match self.decoder.decode(message.as_ref(), &mut self.records) {
                Ok(Taken::Yes) => {}
                Ok(Taken::NotYet) => {
                    return Err(Error::configuration(
                        "this format has to wait for schemas, which a stream cannot",
                    )
                    .with_remedy("give it to the source of the messages"));
                }
                Err(why) => self.reject(&why, message.as_ref())?,
            }
            self.records.drain(..).for_each(|record| out.collect_at(record, timestamp));
            last = Some(timestamp);
        }
        if let Some(timestamp) = last {
            if let Err(why) = self.decoder.end_batch(&mut self.records) {
                self.reject(&why, b"")?;
            }
            self.records.drain(..).for_each(|record| out.collect_at(record, timestamp));
        }
        self.bad.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::Ordering;

    use flott_dataflow::harness::Harness;

    use super::*;
    use crate::json::JsonMessages;

    #[test]
    fn a_stream_of_messages_is_decoded_and_bad_ones_are_counted() {
        let format = JsonMessages::<u32>::sequences();
        let mut decode = Harness::one_input(|ctx| {
            Ok(Decode::<String, _>::new(format.decoder()?, OnBadRecord::SkipAndCount, ctx))
        })
        .unwrap();
        decode
            .push_all(
                [("1 2", 10), ("x", 20), ("", 25), ("3", 30)].map(|(text, time)| (text.to_string(), time)),
            )
            .unwrap();
        assert_eq!(decode.take(), [(1, 10), (2, 10), (3, 30)]);
        assert_eq!(decode.context().metrics.undecodable_records.load(Ordering::Relaxed), 1);
    }

    #[test]
    fn a_bad_message_fails_the_job_by_default() {
        let mut decode = Harness::one_input(|ctx| {
            Ok(Decode::<Vec<u8>, _>::new(JsonMessages::<u32>::new(), OnBadRecord::Fail, ctx))
        })
        .unwrap();
        let error = decode.push(b"-1".to_vec(), 0).unwrap_err().to_string();
        assert!(error.starts_with("operator '") && error.contains("column 2: invalid value"), "{error}");
    }
}
