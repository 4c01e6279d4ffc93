//! The message prefix: a zero byte and the schema id.

use flott_connectors::bad_record::Undecodable;

/// The width of the schema id in a message prefix.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Frame {
    /// Four bytes: Confluent's clients, and Apicurio's since version 3.
    Short,
    /// Eight bytes: Apicurio's clients before version 3.
    Long,
}

/// The byte that every frame begins with.
const MAGIC: u8 = 0;

impl Frame {
    /// The prefix length in bytes.
    pub const fn size(self) -> usize {
        match self {
            Frame::Short => 5,
            Frame::Long => 9,
        }
    }

    /// Appends the frame of a message; `None` if the id does not fit.
    pub fn write(self, id: u64, message: &mut Vec<u8>) -> Option<()> {
        match self {
            Frame::Short => {
                let id = u32::try_from(id).ok()?;
                message.push(MAGIC);
                message.extend(id.to_be_bytes());
            }
            Frame::Long => {
                message.push(MAGIC);
                message.extend(id.to_be_bytes());
            }
        }
        Some(())
    }
}

/// Splits a message into schema id and payload.
#[inline]
pub fn split_frame(frame: Frame, message: &[u8]) -> Result<(u64, &[u8]), Undecodable> {
    match (frame, message) {
        (Frame::Short, [MAGIC, a, b, c, d, body @ ..]) => {
            Ok((u32::from_be_bytes([*a, *b, *c, *d]).into(), body))
        }
        (Frame::Long, [MAGIC, a, b, c, d, e, f, g, h, body @ ..]) => {
            Ok((u64::from_be_bytes([*a, *b, *c, *d, *e, *f, *g, *h]), body))
        }
        _ => Err(no_frame(frame, message)),
    }
}

#[cold]
fn no_frame(frame: Frame, message: &[u8]) -> Undecodable {
    Undecodable(match message.first() {
        None => "the message is empty; a schema's id is missing".into(),
        Some(&MAGIC) => format!(
            "the message ends inside the id of its schema ({} of {} bytes)",
            message.len(),
            frame.size()
        ),
        Some(b'{' | b'[') => {
            "byte 0: no schema id prefix; this looks like JSON, which the JSON format reads".into()
        }
        Some(other) => format!(
            "byte 0: no schema id prefix (it begins with {other:#04x} instead of 0x00); was it written without a registry? If so, provide the schema"
        ),
    })
}

/// The global id from a message's headers, where Apicurio's clients can be configured to write it; `header`
/// looks up a header value. Pass the id to a decoder's `decode_with_id`.
pub fn id_in_headers<'a>(header: impl Fn(&str) -> Option<&'a [u8]>) -> Option<u64> {
    let value = header("apicurio.value.globalId").or_else(|| header("apicurio.key.globalId"))?;
    value.try_into().ok().map(u64::from_be_bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_id_is_read_as_it_was_written() {
        for (frame, id, bytes) in [
            (Frame::Short, 258, &[0, 0, 0, 1, 2, 7][..]),
            (Frame::Long, 258, &[0, 0, 0, 0, 0, 0, 0, 1, 2, 7]),
        ] {
            let mut message = Vec::new();
            frame.write(id, &mut message).unwrap();
            assert_eq!(message.len(), frame.size());
            message.push(7);
            assert_eq!(message, bytes);
            assert_eq!(split_frame(frame, &message), Ok((id, &[7][..])));
        }
        assert_eq!(Frame::Short.write(1 << 32, &mut Vec::new()), None);
    }

    #[test]
    fn a_message_without_an_id_says_what_it_looks_like() {
        let why = |message: &[u8]| split_frame(Frame::Short, message).unwrap_err().0;
        assert!(why(b"").contains("is empty"));
        assert!(why(b"{\"a\":1}").contains("looks like JSON"));
        assert!(why(&[0, 0, 1]).contains("3 of 5 bytes"));
        assert!(why(&[6, 0, 0, 0, 1]).contains("0x06"));
    }

    #[test]
    fn an_id_may_stand_in_a_header() {
        let headers = [("other", &b"x"[..]), ("apicurio.value.globalId", &[0, 0, 0, 0, 0, 0, 1, 2])];
        let find = |name: &str| headers.iter().find(|(own, _)| *own == name).map(|(_, value)| *value);
        assert_eq!(id_in_headers(find), Some(258));
        assert_eq!(id_in_headers(|_| Some(b"short")), None);
        assert_eq!(id_in_headers(|_| None), None);
    }
}
