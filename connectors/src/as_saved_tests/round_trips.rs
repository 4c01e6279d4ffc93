//! Property tests: what is written is read back, however the file is split.

use proptest::prelude::*;

use super::*;

fn table() -> impl Strategy<Value = Vec<Sale>> {
    let row = (any::<u32>(), "[a-zA-Zäß,;=+\" \n\r']{0,8}", prop::num::f64::ANY);
    prop::collection::vec(row, 1..20)
        .prop_map(|rows| rows.into_iter().map(|(id, region, amount)| Sale { id, region, amount }).collect())
}

/// Allows comparing records that contain NaN.
fn shown(sales: &[Sale]) -> Vec<String> {
    sales.iter().map(|sale| format!("{sale:?}")).collect()
}

proptest! {
    #[test]
    fn what_is_written_as_csv_is_read_back(rows in table(), delimiter in 0usize..4, mark: bool, split_bytes in 30u64..300) {
        let encoder = CsvEncoder::default().delimiter(b",;\t|"[delimiter]).byte_order_mark(mark);
        let mut bytes = Vec::new();
        encoder.clone().encode(&rows, true, &mut bytes).unwrap();
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("f.csv");
        fs::write(&path, bytes).unwrap();
        // The rows cannot show whether a point is a thousands separator.
        let source = CsvFiles::<Sale>::new(&path).decimal_comma(false).split_bytes(split_bytes);
        prop_assert_eq!(shown(&records(&source)), shown(&rows));
    }

    #[test]
    fn fields_of_several_lines_are_read_once_over_restarts(
        ids in prop::collection::vec(0u32..99, 1..30),
        split_bytes in 40u64..400,
        runs in runs(),
    ) {
        let rows: String = ids.iter().map(|id| format!("{id},\"one\n\n{id},two,3\n\",1.5\n")).collect();
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("f.csv");
        fs::write(&path, format!("id,region,amount\n{rows}")).unwrap();
        let source = CsvFiles::<Sale>::new(&path).split_bytes(split_bytes);
        check_runs_by(&source, &runs, |sale| format!("{sale:?}"))?;
    }

    #[test]
    fn what_is_written_as_json_is_read_back(
        rows in table(),
        wide: Vec<(i128, u128, i64, u64)>,
        floats in prop::collection::vec(prop::num::f32::ANY, 0..9),
        split_bytes in 1u64..200,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("f.jsonl");
        let row = (rows, wide, floats);
        let mut bytes = Vec::new();
        JsonEncoder.encode(std::slice::from_ref(&row), true, &mut bytes).unwrap();
        fs::write(&path, bytes).unwrap();
        let source = JsonLines::<(Vec<Sale>, Vec<(i128, u128, i64, u64)>, Vec<f32>)>::new(&path);
        let read = records(&source.split_bytes(split_bytes));
        prop_assert_eq!(format!("{:?}", read), format!("{:?}", [row]));
    }

    #[test]
    fn any_split_of_a_file_gives_the_same_lines(
        lines in prop::collection::vec("[a-zäßЖ,\"]{0,6}", 1..30),
        kind in 0usize..5,
        end in 0usize..3,
        split_bytes in 1u64..60,
        readers in 1u32..4,
    ) {
        let end = ["\n", "\r\n", "\r"][end];
        let text = lines.iter().map(|line| format!("x{line}{end}")).collect::<String>();
        let marked = format!("\u{feff}{text}");
        let bytes = match kind {
            0 => text.clone().into_bytes(),
            1 => marked.into_bytes(),
            2 => wide(&marked, u16::to_le_bytes),
            3 => wide(&marked, u16::to_be_bytes),
            _ => encoding_rs::WINDOWS_1251.encode(&text).0.into_owned(),
        };
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("f");
        fs::write(&path, &bytes).unwrap();
        let source = TextFiles::new(&path).split_bytes(split_bytes);
        let source = if kind == 4 { source.encoding("windows-1251") } else { source };
        let mut read = read_by(&source, readers, 5).concat();
        let mut expected: Vec<String> = lines.iter().map(|line| format!("x{line}")).collect();
        if kind == 4 {
            // The encoder writes unmappable characters as numeric references.
            expected = expected.iter().map(|line| {
                let (bytes, ..) = encoding_rs::WINDOWS_1251.encode(line);
                encoding_rs::WINDOWS_1251.decode(&bytes).0.into_owned()
            }).collect();
        }
        read.sort();
        expected.sort();
        prop_assert_eq!(read, expected);
    }
}
