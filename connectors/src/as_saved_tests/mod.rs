//! Files as saved by people, spreadsheets and other programs yield the same records as a clean file.

mod centuries;
mod round_trips;

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use flott_dataflow::batch::Record;
use flott_dataflow::source::Source;

use crate::bad_record::OnBadRecord;
use crate::csv::{CsvEncoder, CsvFiles, CsvMessages};
use crate::file_sink::Encoder;
use crate::json::{JsonEncoder, JsonLines, JsonMessages};
use crate::message::{MessageDecoder, MessageFormat};
use crate::test_kit::{Driver, check_runs_by, drain, read_by, runs};
use crate::text::TextFiles;

#[derive(Clone, Debug, PartialEq, PartialOrd, Serialize, Deserialize)]
struct Sale {
    id: u32,
    region: String,
    amount: f64,
}

fn sales() -> Vec<Sale> {
    [(7, "North", 12.5), (8, "South", 3.25)]
        .map(|(id, region, amount)| Sale { id, region: region.into(), amount })
        .to_vec()
}

fn saved(name: &str) -> PathBuf {
    Path::new(flott_testing::crate_folder()).join("testdata/as_saved").join(name)
}

fn records<S: Source>(source: &S) -> Vec<S::Record> {
    drain(source, 100).into_iter().map(|(record, _)| record).collect()
}

fn error<S: Source>(source: &S) -> String {
    Driver::new(source, 1).try_drain(100).err().expect("an error").to_string()
}

/// Reads `content` as one file, and in many small splits, which must agree.
fn read<T: Record + PartialEq + std::fmt::Debug>(content: impl AsRef<[u8]>) -> Vec<T> {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.csv");
    fs::write(&path, content).unwrap();
    let whole = records(&CsvFiles::<T>::new(&path));
    // Each split re-reads the head of the file, so a few hundred splits are enough.
    let coarse = 1 + fs::metadata(&path).unwrap().len() / 200;
    for split_bytes in [1, 7, 16].map(|bytes| bytes * coarse) {
        assert_eq!(read_by(&CsvFiles::<T>::new(&path).split_bytes(split_bytes), 1, 3).concat(), whole);
    }
    whole
}

fn message<F: MessageFormat>(format: &F, message: &str) -> Result<Vec<F::Record>, String> {
    let mut records = Vec::new();
    format.decoder().unwrap().decode(message.as_bytes(), &mut records).map_err(|why| why.0)?;
    Ok(records)
}

fn error_of<T: Record>(content: impl AsRef<[u8]>, set: impl Fn(CsvFiles<T>) -> CsvFiles<T>) -> String {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.csv");
    fs::write(&path, content).unwrap();
    error(&set(CsvFiles::new(&path)))
}

fn wide(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(unit).collect()
}

#[test]
fn a_file_without_header_keeps_its_first_row() {
    let expected = [("k1".to_string(), 1), ("k2".to_string(), 2), ("k3".to_string(), 3)];
    let path = saved("csv-first-row-lost/input.csv");
    assert_eq!(records(&CsvFiles::<(String, u32)>::new(&path)), expected);

    #[derive(Clone, Serialize, Deserialize)]
    struct Pair {
        key: String,
        value: u32,
    }
    let pairs = records(&CsvFiles::<Pair>::new(&path)).into_iter().map(|pair| (pair.key, pair.value));
    assert_eq!(pairs.collect::<Vec<_>>(), expected);
}

#[test]
fn a_header_is_found_however_it_is_written() {
    for name in ["header-case", "header-spaces", "semicolons", "sep-line", "title-row"] {
        let path = saved(&format!("csv-header-not-checked/{name}.csv"));
        assert_eq!(records(&CsvFiles::<Sale>::new(&path)), sales(), "{name}");
        let rows = records(&CsvFiles::<(u32, String, f64)>::new(&path));
        let expected: Vec<_> = sales().into_iter().map(|sale| (sale.id, sale.region, sale.amount)).collect();
        assert_eq!(rows, expected, "{name}, as tuples");
    }
}

#[test]
fn lines_may_end_as_on_old_macs() {
    let path = saved("csv-mac-line-ends/input.csv");
    assert_eq!(records(&CsvFiles::<Sale>::new(&path)), sales());
    assert_eq!(records(&TextFiles::new(&path)), ["id,region,amount", "7,North,12.5", "8,South,3.25"]);
    // The last line ending may differ.
    for end in ["", "\r", "\n", "\r\n"] {
        assert_eq!(
            read::<Sale>(&format!("id,region,amount\r7,North,12.5\r8,South,3.25{end}")),
            sales(),
            "{end:?}"
        );
    }
    // Program-written files may have line feeds inside quotes.
    for end in ["", "\r", "\n"] {
        let content = format!("id,region,amount\r7,\"North\nand\n\",12.5\r8,South,3.25{end}");
        for content in [content.clone().into_bytes(), wide(&format!("\u{feff}{content}"), u16::to_le_bytes)] {
            let regions: Vec<String> = read::<Sale>(&content).into_iter().map(|sale| sale.region).collect();
            assert_eq!(regions, ["North\nand\n", "South"], "{end:?}");
        }
    }
    // An unclosed quote is an inch mark.
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.log");
    fs::write(&path, "10%\r100% of 5\" pipe\nb\nc\n").unwrap();
    assert_eq!(records(&TextFiles::new(&path)).len(), 3);
    // Line feeds end lines outside quotes.
    assert_eq!(read::<(u32, String)>("1,a\r\"b\"\n2,\"c\nd\"\n").len(), 2);
}

#[test]
fn long_numbers_keep_their_last_digit() {
    let read = records(&JsonLines::<Reading>::new(saved("json-number-last-digit/input.jsonl")));
    let written =
        read.iter().map(|reading| format!("{} {}", reading.name, reading.value)).collect::<Vec<_>>();
    assert_eq!(
        written,
        ["rate 0.9215686321258545", "longitude 122.41629403378658", "count 9007199254740991"]
    );
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Reading {
    name: String,
    value: f64,
}

#[test]
fn what_is_no_number_in_json_is_written_and_read_back() {
    let input = records(&CsvFiles::<Reading>::new(saved("json-sink-nan-null/input.csv")));
    let mut bytes = Vec::new();
    JsonEncoder.encode(&input, true, &mut bytes).unwrap();
    assert!(std::str::from_utf8(&bytes).unwrap().contains(r#"{"name":"b","value":"NaN"}"#));
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.jsonl");
    fs::write(&path, bytes).unwrap();
    let read = records(&JsonLines::<Reading>::new(&path));
    assert_eq!((read[0].value, read[2].value), (1.5, f64::INFINITY));
    assert!(read[1].value.is_nan());
}

#[test]
fn spreadsheets_and_people_save_the_same_table_in_many_ways() {
    let clean = "id,region,amount\n7,North,12.5\n8,South,3.25\n";
    assert_eq!(read::<Sale>(clean), sales());
    for (what, content) in [
        ("byte order mark", format!("\u{feff}{clean}")),
        (
            "quotes and CRLF",
            "\"id\",\"region\",\"amount\"\r\n\"7\",\"North\",\"12.5\"\r\n\"8\",\"South\",\"3.25\"\r\n".into(),
        ),
        ("tabs", clean.replace(',', "\t")),
        ("bars", clean.replace(',', "|")),
        ("blanks behind commas", clean.replace(',', ", ")),
        ("quotes behind blanks", clean.replace("North", "\"North\"").replace(',', ", ")),
        ("decimal commas", clean.replace(',', ";").replace('.', ",")),
        ("decimal commas in quotes", "id,region,amount\n7,North,\"12,5\"\n8,South,\"3,25\"\n".into()),
        ("blanks but in front of quotes", "id, region, amount\n7,\"North\", 12.5\n8, South, 3.25\n".into()),
        ("whole numbers as floats", "id;region;amount\n7.0;North;12,5\n8.0;South;3,25\n".into()),
        ("blanks around numbers", clean.replace(",3.25", ", 3.25 ").replace("7,", "7 ,")),
        ("integers with a fraction", clean.replace("7,", "7.0,").replace("8,", "8.0,")),
        ("other order, and a column more", "amount,note,Region,ID\n12.5,x,North,7\n3.25,,South,8\n".into()),
        ("a column more at the end of rows", clean.replace("5\n", "5,\n")),
        ("empty rows", clean.replace("8,", "\n,,\n  \n8,") + ",,\n\n"),
        ("title and empty row", format!("Sales in March,,\n,,\n{clean}")),
        ("comments above", format!("# Exported: today\n# Source: shop\n{clean}")),
        ("groups of columns", format!("Details,,Values\n{clean}")),
        ("words in the header", clean.replace("region", " REGION ").replace("id", "Id.")),
        ("no header", clean["id,region,amount\n".len()..].into()),
        ("no header, and a column more", "7,North,12.5,\n8,South,3.25,\n".into()),
        ("a hint in quotes", format!("\"sep=,\"\r\n{clean}")),
    ] {
        assert_eq!(read::<Sale>(&content), sales(), "{what}");
    }
    let tabs = clean.replace(',', "\t");
    for (what, content) in [
        ("Excel's Unicode text", wide(&format!("\u{feff}{}", tabs.replace('\n', "\r\n")), u16::to_le_bytes)),
        ("UTF-16, big end first", wide(&format!("\u{feff}{clean}"), u16::to_be_bytes)),
        ("UTF-16 without mark", wide(clean, u16::to_le_bytes)),
        ("UTF-16 from an old Mac", wide(&format!("\u{feff}{}", clean.replace('\n', "\r")), u16::to_be_bytes)),
    ] {
        assert_eq!(read::<Sale>(&content), sales(), "{what}");
    }
}

#[test]
fn another_encoding_is_named_in_the_error_and_read_when_it_is_said() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.csv");
    fs::write(&path, b"id;region;amount\r\n7;K\xf6ln;12,5\r\n").unwrap();
    let text = error(&CsvFiles::<Sale>::new(&path));
    assert!(text.contains("line 2 (byte 18)") && text.contains("encoding(\"windows-1252\")"), "{text}");
    let read = records(&CsvFiles::<Sale>::new(&path).encoding("windows-1252"));
    assert_eq!(read, [Sale { id: 7, region: "Köln".into(), amount: 12.5 }]);
    let lines = records(&TextFiles::new(&path).encoding("windows-1252").split_bytes(5));
    assert_eq!(lines, ["id;region;amount", "7;Köln;12,5"]);
    assert!(TextFiles::new(&path).encoding("ansi").check().unwrap_err().to_string().contains("windows-1252"));
}

#[test]
fn a_table_of_texts_begins_with_names_unless_its_first_row_has_values() {
    let pair = |one: &str, other: &str| (one.to_string(), other.to_string());
    type Pair = (String, String);
    assert_eq!(read::<Pair>("name,city\nAnn,Bonn\n"), [pair("Ann", "Bonn")]);
    assert_eq!(read::<Pair>("Ann,Bonn\nBob,Bonn\n").len(), 2, "a text comes again");
    assert_eq!(read::<Pair>("Ann,5\nBob,7\n").len(), 2, "a number stands above numbers");
    assert_eq!(read::<(String, f64, f64)>("region,2023,2024\nNorth,1.5,2\n").len(), 1, "years are names");
    assert_eq!(read::<(u32, u32)>("0,1\n1,2\n").len(), 2);
    assert_eq!(read::<(u32, u32)>("from,to\n1,2\n").len(), 1);
    assert_eq!(read::<(u32, u32)>("7,8").len(), 1);
    assert_eq!(read::<(u32, u32)>("from,to\n").len(), 0);
    assert_eq!(
        read::<Pair>("name, city\nAnn, Bonn\n"),
        [pair("Ann", "Bonn")],
        "blanks in front of names too"
    );
    assert_eq!(read::<(u32, String)>("1, Ann\n2, Bob\n")[0].1, " Ann", "what could be meant stays");
}

#[test]
fn a_record_that_holds_the_name_of_a_field_is_no_header() {
    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Word {
        word: String,
        count: Option<u32>,
    }
    let words = read::<Word>("the,5\nword,3\ncount,\n");
    assert_eq!(words.iter().map(|word| word.word.as_str()).collect::<Vec<_>>(), ["the", "word", "count"]);
    assert_eq!(read::<Word>("word,count\nword,3\n").len(), 1);
    assert_eq!(read::<Word>("count,\nthe,5\n").len(), 2);

    #[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
    struct Term {
        term: String,
        meaning: String,
    }
    assert_eq!(read::<Term>("flow,what flows\nterm,a word\nflow,a stream\n").len(), 3);
}

#[test]
fn what_a_file_leaves_open_is_an_error_that_names_the_method_that_settles_it() {
    let as_it_is = |files: CsvFiles<Sale>| files;
    for (content, words) in [
        (
            "id,area,amount\n7,North,12.5\n",
            "missing field `region`: the header names id, area, amount, the records expect id, region, amount",
        ),
        ("id;region;amount\n7;North;1.250\n", "use decimal_comma(false) or decimal_comma(true)"),
        ("id\tregion\tamount\n7\tNorth\t1,250\n", "use decimal_comma(true) if a comma is the decimal mark"),
        ("id,region,amount\n7,North,12,5\n", "4 fields where the header has 3"),
        ("id,region,amount\n7,\"North,12.5\n8,South,3\n", "set multiline(true)"),
    ] {
        let text = error_of(content, as_it_is);
        assert!(text.contains(words), "{text}");
    }
    #[derive(Clone, Debug, Serialize, Deserialize)]
    struct Optional {
        region: Option<String>,
        amount: Option<f64>,
    }
    let text = error_of::<Optional>("7,North,12.5\n8,South,3.25\n", |files| files);
    assert!(
        text.contains(
            "line 1 (byte 0): no field is named: the header names 7, North, 12.5, the records expect"
        ),
        "{text}"
    );
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.csv");
    fs::write(&path, "id;region;amount\n7;North;1.250\n").unwrap();
    let files = CsvFiles::<Sale>::new(&path);
    assert_eq!(records(&files.clone().decimal_comma(true))[0].amount, 1250.0);
    assert_eq!(records(&files.decimal_comma(false))[0].amount, 1.25);
    fs::write(&path, "made by hand\nx,y,z\n7,North,12.5\n8,South,3.25\n").unwrap();
    assert_eq!(records(&CsvFiles::<Sale>::new(&path).skip_lines(2).has_header(false)), sales());
    fs::write(&path, "by hand\n".repeat(150) + "id,region,amount\n7,North,12.5\n8,South,3.25\n").unwrap();
    assert_eq!(records(&CsvFiles::<Sale>::new(&path).skip_lines(150).split_bytes(200)), sales());
    fs::write(&path, "by hand, and not short\n".repeat(9_000)).unwrap();
    let text = error(&CsvFiles::<Sale>::new(&path).skip_lines(8_000));
    assert!(text.contains("skip_lines(8000) skips the entire sampled part"), "{text}");
}

#[test]
fn a_header_is_found_below_many_titles_and_with_units() {
    for titles in [19, 25, 90] {
        let content =
            format!("{}id,region,amount\n7,North,12.5\n8,South,3.25\n", "Report: sales\n".repeat(titles));
        assert_eq!(read::<Sale>(&content), sales(), "{titles} titles");
    }
    for header in ["ID,Region,Amount [EUR]", "id,region (name),amount (€)", "Id;Region;Amount <net, EUR>"] {
        let rows = "\n7,North,12.5\n8,South,3.25\n";
        let rows = if header.contains(';') { rows.replace(',', ";") } else { rows.into() };
        assert_eq!(read::<Sale>(format!("{header}{rows}")), sales(), "{header}");
    }
}

#[test]
fn words_for_nothing_are_nothing_and_wide_digits_are_digits() {
    type Row = (u32, String, Option<f64>);
    let rows = read::<Row>(
        "id,note,amount\n7,n/a,N/A\n\u{ff18},-,\u{2013}\n9,x,\u{ff11}\u{ff0e}\u{ff15}\n10,,#N/A\n11,y,2.5\n",
    );
    let row = |id, note: &str, amount| (id, note.to_string(), amount);
    let expected = [
        row(7, "n/a", None),
        row(8, "-", None),
        row(9, "x", Some(1.5)),
        row(10, "", None),
        row(11, "y", Some(2.5)),
    ];
    assert_eq!(rows, expected);
    for missing in ["", "n/a"] {
        let text =
            error_of::<Sale>(format!("id,region,amount\n7,North,12.5\n{missing},South,3.25\n"), |files| {
                files
            });
        assert!(text.contains("field 1 'id'") && text.contains("make its type an Option"), "{text}");
    }
}

#[test]
fn what_is_no_table_is_named_with_what_to_do() {
    let as_it_is = |files: CsvFiles<Sale>| files;
    let titles = "Report: sales\n".repeat(120) + "id,region,amount\n7,North,12.5\n";
    let sheet = b"PK\x03\x04\x14\0\x06\0\x08\0\0\0!\0[Content_Types].xml \xa2\x04\n\x1b[31m";
    for (content, words) in [
        (&b"Remember to ask Ann.\nShe has the rest.\n"[..], "if it is not CSV, exclude it from the input"),
        (titles.as_bytes(), "use skip_lines(COUNT)"),
        (b"no,zone,price in EUR\n7,North,12.5\n", "#[serde(alias = \"NAME IN THE FILE\")] id"),
        (b"id,region,total amount\n7,North,12.5\n", "#[serde(alias = \"total amount\")] amount"),
        (b"\x1b[31mid,\x07zone,x\n7,North,12.5\n", "names \\u{1b}[31mid, \\u{7}zone, x"),
        (b"\x01\0,\0\x02x,\x03\n\0,\x04,\x05\n", "the file is not text"),
    ] {
        let text = error_of(content, as_it_is);
        assert!(text.contains(words) && !text.contains("has_header(false)"), "{text}");
        assert!(!text.chars().any(char::is_control), "{text:?}");
    }
    // Both in a folder and by its own path.
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("sales.xlsx");
    fs::write(&path, sheet).unwrap();
    let of_folder = error(&CsvFiles::<Sale>::new(folder.path()));
    let alone = [
        CsvFiles::<Sale>::new(&path).check(),
        JsonLines::<Sale>::new(&path).check(),
        TextFiles::new(&path).check(),
    ];
    for text in alone.map(|checked| checked.unwrap_err().to_string()).into_iter().chain([of_folder]) {
        assert!(
            text.contains("sales.xlsx") && text.contains("Excel") && text.contains("save the sheet as CSV"),
            "{text}"
        );
    }
}

/// A string of this pattern, with 9 for any digit: the date format that common crates expect.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
struct Iso<const WITH_TIME: bool>(String);

impl<const WITH_TIME: bool> TryFrom<String> for Iso<WITH_TIME> {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, &'static str> {
        let form = text.replace(|c: char| c.is_ascii_digit(), "9");
        let wanted = if WITH_TIME { "9999-99-99T99:99:99" } else { "9999-99-99" };
        if form == wanted { Ok(Iso(text)) } else { Err("no date") }
    }
}

impl<const WITH_TIME: bool> From<Iso<WITH_TIME>> for String {
    fn from(iso: Iso<WITH_TIME>) -> String {
        iso.0
    }
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Visit {
    day: Iso<false>,
    at: Iso<true>,
    note: String,
}

#[test]
fn dates_are_read_as_people_write_them() {
    let visit = |day: &str, time| Visit {
        day: Iso(day.into()),
        at: Iso(format!("{day}T{time}")),
        note: "2/1/2024".into(),
    };
    let expected = [visit("2024-01-31", "09:05:00"), visit("2024-01-02", "21:05:00")];
    for rows in [
        "2024-01-31,2024-01-31T09:05:00,*\n2024-01-02,2024-01-02T21:05:00,*",
        "2024-01-31,2024-01-31 09:05:00,*\n2024-01-02,2024-01-02 21:05:00,*",
        "2024/1/31,2024/1/31 9:05,*\n2024/1/2,2024/1/2 21:05,*",
        "31.01.2024,31.01.2024 09:05,*\n2.1.2024,2.1.2024 21:05,*",
        "31/1/2024,31/1/2024 9:05,*\n2/1/2024,2/1/2024 21:05,*",
        "1/31/2024,1/31/2024 9:05 AM,*\n1/2/2024,1/2/2024 9:05 PM,*",
        "31 Jan 2024,31-Jan-2024 9:05,*\n2 January 2024,2-Jan-2024 21:05,*",
    ] {
        let rows = rows.replace('*', "2/1/2024");
        assert_eq!(read::<Visit>(format!("day,at,note\n{rows}\n")), expected, "{rows}");
        assert_eq!(read::<Visit>(&rows), expected, "{rows}, without header");
    }
    let unclear = "day,at,note\n2/1/2024,2/1/2024 9:05,x\n";
    let text = error_of::<Visit>(unclear, |files| files);
    let expected = "line 2 (byte 12): field 1 'day' is '2/1/2024': no date; use day_first(true) if the day comes before the month, \
                    day_first(false) if the month comes before the day: \"2/1/2024,";
    assert!(text.contains(expected), "{text}");
    let text = error_of::<(String, Iso<false>)>("a,2024-01-31\nb,soon\n", |files| files);
    assert!(text.contains("line 2 (byte 13): field 2 is 'soon': no date: \"b,soon\""), "{text}");
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.csv");
    fs::write(&path, unclear).unwrap();
    for (day_first, day) in [(true, "2024-01-02"), (false, "2024-02-01")] {
        assert_eq!(records(&CsvFiles::<Visit>::new(&path).day_first(day_first))[0].day.0, day);
    }
}

#[test]
fn dates_in_json_and_messages_are_read_as_programs_write_them() {
    let expected = Visit {
        day: Iso("2024-01-31".into()),
        at: Iso("2024-01-31T09:05:00".into()),
        note: "31.01.2024".into(),
    };
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.jsonl");
    for (day, at) in [
        ("2024-01-31", "2024-01-31T09:05:00"),
        ("2024-01-31", "2024-01-31 09:05:00"),
        ("2024/1/31", "2024/1/31 9:05"),
        ("31.01.2024", "31.01.2024 09:05"),
        ("1/31/2024", "1/31/2024 9:05 AM"),
    ] {
        let json = format!(r#"{{"day":"{day}","at":"{at}","note":"31.01.2024"}}"#);
        fs::write(&path, &json).unwrap();
        assert_eq!(records(&JsonLines::<Visit>::new(&path)), std::slice::from_ref(&expected), "{json}");
        assert_eq!(message(&JsonMessages::<Visit>::new(), &json), Ok(vec![expected.clone()]), "{json}");
        let csv = format!("{day},{at},31.01.2024");
        assert_eq!(message(&CsvMessages::<Visit>::new(), &csv), Ok(vec![expected.clone()]), "{csv}");
    }
}

#[test]
fn negative_numbers_are_read_as_accountants_write_them() {
    let read = read::<Sale>("id,region,amount\n7,North,(12.5)\n8,South,3.25-\n9,(West),-1\n");
    assert_eq!(read.iter().map(|sale| sale.amount).collect::<Vec<_>>(), [-12.5, -3.25, -1.0]);
    assert_eq!(read[2].region, "(West)");
}

#[test]
fn what_spreadsheets_leave_in_a_table_is_named() {
    let as_it_is = |files: CsvFiles<Sale>| files;
    for (content, words) in [
        (
            "id,region,amount\n,,EUR\n7,North,12.5\n",
            "line 2 (byte 17): the row below the header is not a record: EUR; if these are units",
        ),
        (
            "id,region,amount\n7,North,#DIV/0!\n",
            "field 3 'amount' is '#DIV/0!': invalid float literal; that is a spreadsheet error",
        ),
        ("id,region,amount\n7,North,12 kg\n", "field 3 'amount' is '12 kg': invalid float literal"),
        ("id;area;amount\n7;North;12,5\n", "missing field `region`: the header names id, area, amount"),
        (
            "id;region;amount\n1.2E+01;North;12,5\n",
            "'12,5': invalid float literal; its decimal mark differs from that of '1.2E+01'",
        ),
    ] {
        let text = error_of(content, as_it_is);
        assert!(text.contains(words), "{text}");
    }
    let text = error_of::<Visit>("day,at,note\n45322,45322.3785532407,7\n", |files| files);
    assert!(
        text.contains("field 1 'day' is '45322': no date; it may be 2024-01-31, as spreadsheets count days"),
        "{text}"
    );
    let text = error_of::<Visit>("day,at,note\n2024-01-31,45322.3785532407,7\n", |files| files);
    assert!(text.contains("it may be 2024-01-31T09:05:07, as spreadsheets"), "{text}");
}

#[test]
fn a_message_may_hold_thousands_of_records_with_dates_of_people() {
    let one = r#"{"day":"31.01.2024","at":"2024-01-31 09:05","note":"x"}"#;
    let array = format!("[{}]", [one; 5000].join(", "));
    let began = std::time::Instant::now();
    assert_eq!(message(&JsonMessages::<Visit>::arrays(), &array).unwrap().len(), 5000);
    // Each element is re-read a few times, in well under a second. 5,000 times more would take minutes.
    assert!(began.elapsed() < std::time::Duration::from_secs(30), "{:?}", began.elapsed());
    assert!(message(&JsonMessages::<Visit>::arrays(), &array.replacen(", ", ", soon, ", 1)).is_err());
}

#[test]
fn a_date_that_may_be_two_is_named_in_json_and_messages() {
    let expected = "\"2/1/2024\": no date; it may be 2024-01-02 or 2024-02-01; write dates like these";
    let json = r#"{"day":"2/1/2024","at":"2024-01-31T09:05:00","note":""}"#;
    let text = message(&JsonMessages::<Visit>::new(), json).unwrap_err();
    assert!(text.starts_with("field 'day' (column ") && text.ends_with(expected), "{text}");
    // Values that can be read must not mask the real error.
    for (json, words) in [
        (
            r#"{"day":"31.1.2024","at":"2024-01-31 09:05","note":7}"#,
            "field 'note': invalid type: integer `7`, expected a string",
        ),
        (r#"{"day":"31.1.2024","at":"2024-01-31 09:05"}"#, "missing field `note`"),
        (r#"{"day":"31.1.2024","at":"2024-01-31 09:05","note":"",}"#, ": trailing comma"),
    ] {
        let text = message(&JsonMessages::<Visit>::new(), json).unwrap_err();
        assert!(text.ends_with(words), "{text}");
    }
    let text = message(&CsvMessages::<Visit>::new(), "2/1/2024,2024-01-31 09:05,x").unwrap_err();
    assert_eq!(text, format!("field 1: {expected}"));
}

#[test]
fn a_point_that_is_in_doubt_is_an_error_behind_the_first_lines_too() {
    let rows: String = (0..150).map(|id| format!("{id};North;{id}\n")).collect();
    let head = format!("id;region;amount\n{rows}");
    assert_eq!(read::<Sale>(format!("{head}7;1.250;12.5\n")).len(), 151);
    let text = error_of::<Sale>(format!("{head}7;North;1.250\n"), |files| files);
    assert!(text.contains("line 152") && text.contains("'1.250' may have a decimal point"), "{text}");
    let text = error_of::<Sale>(format!("{head}7;North;12,5\n"), |files| files);
    assert!(text.contains("use decimal_comma(true) if a comma is the decimal mark"), "{text}");
}

#[test]
fn fields_of_several_lines_are_read_by_one_task_where_the_head_has_them() {
    let content = "id,region,amount\n7,\"North\nand\n8,West,1\",12.5\n8,South,3.25\n";
    let read = read::<Sale>(content);
    assert_eq!(
        read.iter().map(|sale| sale.region.as_str()).collect::<Vec<_>>(),
        ["North\nand\n8,West,1", "South"]
    );
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("f.csv");
    fs::write(&path, content).unwrap();
    let skipping = CsvFiles::<Sale>::new(&path).on_bad_record(OnBadRecord::SkipAndCount);
    assert_eq!(records(&skipping), sales()[1..], "whoever skips bad lines goes on with the next");
}
