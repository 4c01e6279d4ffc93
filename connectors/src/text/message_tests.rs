use proptest::prelude::*;

use super::{RawMessages, RawValue, TextMessages};
use crate::message::{MessageDecoder, MessageEncoder, MessageFormat, Taken};

fn read(format: &TextMessages, message: &[u8]) -> Result<String, String> {
    let mut records = Vec::new();
    let taken = format.decoder().unwrap().decode(message, &mut records).map_err(|why| why.0)?;
    assert_eq!((taken, records.len()), (Taken::Yes, 1));
    Ok(records.remove(0))
}

fn written(format: &TextMessages, text: &str) -> Result<Vec<u8>, String> {
    let mut message = b"before".to_vec();
    let result = format.clone().encode(&text, &mut message);
    assert!(message.starts_with(b"before"));
    result.map(|_| message.split_off(6)).map_err(|error| error.to_string())
}

#[test]
fn texts_are_read_in_their_encoding_and_a_mark_names_it() {
    let plain = TextMessages::new();
    assert_eq!(read(&plain, b"").unwrap(), "");
    assert_eq!(read(&plain, "\u{feff}ä\n".as_bytes()).unwrap(), "ä\n");
    assert_eq!(read(&plain, b"\xff\xfe\xe4\0").unwrap(), "ä");
    assert_eq!(read(&plain.clone().encoding("latin1"), b"\xe4\x80").unwrap(), "ä€");
    let error = read(&plain, b"ab\xe4").unwrap_err();
    assert!(error.starts_with("column 3: not valid UTF-8") && error.contains("encoding("), "{error}");
    assert_eq!(read(&plain.encoding("shift_jis"), b"a\xff").unwrap_err(), "column 2: not valid Shift_JIS");
}

#[test]
fn a_character_that_an_encoding_lacks_is_named() {
    let german = TextMessages::new().encoding("windows-1252");
    assert_eq!(written(&german, "10 €").unwrap(), b"10 \x80");
    let error = written(&german, "10 €, 5 ₴").unwrap_err();
    assert!(error.starts_with("column 9: '₴' does not exist in windows-1252"), "{error}");
}

#[test]
fn an_encoding_that_does_not_exist_is_refused_beforehand() {
    let format = TextMessages::new().encoding("utf-9");
    let error = MessageFormat::check(&format).unwrap_err().to_string();
    assert!(error.contains("'utf-9'") && error.contains("windows-1252"), "{error}");
    assert!(MessageEncoder::<String>::check(&format).is_err() && format.decoder().is_err());
}

fn back<T: RawValue + Clone + 'static>(value: &T, little_endian: bool) -> (Vec<u8>, T) {
    let mut format = RawMessages::<T>::new().little_endian(little_endian);
    let (mut message, mut records) = (Vec::new(), Vec::new());
    format.encode(value, &mut message).unwrap();
    format.decode(&message, &mut records).unwrap();
    (message, records.remove(0))
}

#[test]
fn raw_values_have_their_width_and_order() {
    assert_eq!(back(&0x0102i16, false), (vec![1, 2], 0x0102));
    assert_eq!(back(&0x0102i16, true), (vec![2, 1], 0x0102));
    assert_eq!(back(&true, false), (vec![1], true));
    assert_eq!(back(&1.5f32, false), (vec![0x3f, 0xc0, 0, 0], 1.5));
    assert_eq!(back(&vec![0, 255], true), (vec![0, 255], vec![0, 255]));
    let mut records = Vec::new();
    let error = RawMessages::<i64>::new().decode(b"1234567", &mut records).unwrap_err();
    assert_eq!(error.0, "7 bytes where a value of type i64 has 8");
    assert_eq!(
        RawMessages::<bool>::new().decode(b"\x02", &mut Vec::new()).unwrap_err().0,
        "byte 2 where a bool has 0 or 1"
    );
    assert!(records.is_empty());
}

proptest! {
    #[test]
    fn what_is_written_is_read_back(text: String, number: i64, little_endian: bool) {
        let text = text.trim_start_matches('\u{feff}');
        for name in ["utf-8", "utf-16le", "utf-16be", "gb18030"] {
            let format = TextMessages::new().encoding(name);
            // Not every string is encodable, and one may begin like another encoding's byte order mark.
            let Ok(message) = written(&format, text) else { continue };
            if encoding_rs::Encoding::for_bom(&message).is_none() {
                prop_assert_eq!(read(&format, &message).unwrap(), text, "{}", name);
            }
        }
        prop_assert_eq!(back(&number, little_endian).1, number);
    }

    #[test]
    fn no_bytes_make_it_panic(message: Vec<u8>) {
        for name in ["utf-8", "utf-16le", "iso-2022-jp", "gb18030"] {
            let _ = read(&TextMessages::new().encoding(name), &message);
        }
        let _ = RawMessages::<u128>::new().decode(&message, &mut Vec::new());
    }
}
