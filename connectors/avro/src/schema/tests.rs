use super::*;

fn why(text: &str) -> String {
    text.parse::<Schema>().unwrap_err().to_string()
}

#[test]
fn a_mistake_is_named_with_its_place() {
    let field = |kind: &str| {
        format!(r#"{{"type":"record","name":"a.Order","fields":[{{"name":"price","type":{kind}}}]}}"#)
    };
    assert!(why(&field("\"dubble\"")).contains("unknown type 'a.dubble'; define it"));
    assert!(
        why(&field("7")).contains("record a.Order: field 'price': 7 is not a type"),
        "{}",
        why(&field("7"))
    );
    assert!(why(&field(r#"{"type":"array"}"#)).contains("without \"items\""));
    assert!(why(&field("\"Order\"")).contains("contains itself"));
    assert!(why("{").contains("not JSON"));
    assert!(why(r#"{"type":"fixed","name":"f","size":99999999999}"#).contains("size"));
    let twice =
        r#"{"type":"record","name":"r","fields":[{"name":"a","type":"int"},{"name":"a","type":"int"}]}"#;
    assert!(why(twice).contains("'a' is defined twice"));
}

#[test]
fn a_record_may_hold_itself_behind_a_choice() {
    let list = r#"{"type":"record","name":"List","fields":[{"name":"next","type":["null","List"]}]}"#;
    assert_eq!(list.parse::<Schema>().unwrap().name(), "List");
}

#[test]
fn a_chain_of_many_types_is_refused_and_not_followed() {
    let records = (0..2_000).map(|i| {
        format!(
            r#"{{"type":"record","name":"r{i}","fields":[{{"name":"next","type":["null","r{}"]}}]}}"#,
            i + 1
        )
    });
    let mut all: Vec<String> = records.collect();
    all.push(r#"{"type":"record","name":"r2000","fields":[]}"#.into());
    assert!(why(&format!("[{}]", all.join(","))).contains("more than 500"));
}

#[test]
fn what_a_schema_refers_to_becomes_part_of_its_text() {
    let money = r#"{"type":"record","name":"Money","namespace":"a","fields":[{"name":"unit","type":{"type":"enum","name":"Unit","symbols":["EUR"]}}]}"#;
    let order = r#"{"type":"record","name":"Order","namespace":"b","fields":[{"name":"unit","type":"a.Unit"},{"name":"x","type":"a.Money"},{"name":"y","type":["null","a.Money"]}]}"#;
    let whole = Schema::with_references(order, &[money]).unwrap();
    let again: Schema = whole.text().parse().unwrap();
    assert_eq!(again.fingerprint(), whole.fingerprint());
    assert_eq!(again.name(), "b.Order");
    assert!(why(order).contains("unknown type 'a."));
}

#[test]
fn fingerprints_are_those_of_the_specification() {
    // From Avro's own tests.
    assert_eq!("\"int\"".parse::<Schema>().unwrap().fingerprint(), 0x7275_d51a_3f39_5c8f_u64.to_le_bytes());
    assert_eq!("int".parse::<Schema>().unwrap().fingerprint(), 0x7275_d51a_3f39_5c8f_u64.to_le_bytes());
    let list =
        r#"{"type":"record","name":"List","fields":[{"name":"next","type":["null","List"],"doc":"x"}]}"#;
    let plain = r#"{"name":"List","type":"record","fields":[{"name":"next","type":["null","List"]}]}"#;
    assert_eq!(list.parse::<Schema>().unwrap().fingerprint(), plain.parse::<Schema>().unwrap().fingerprint());
}
