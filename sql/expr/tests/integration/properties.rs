//! Fast paths agree with plain ones, and parsers take any text.

use flott_types::text::*;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

/// JSON with a `?` for each scalar.
fn json_skeletons() -> impl Strategy<Value = String> {
    Just("?".to_owned()).prop_recursive(3, 16, 4, |inner| {
        let member = (r#""(a|b|\\u0061|a_name_beyond_sixteen_byte[sx])" ?: ?"#, inner.clone())
            .prop_map(|(name, value)| name + &value);
        prop_oneof![
            vec(inner, 0..4).prop_map(|items| format!("[{}]", items.join(","))),
            vec(member, 0..4).prop_map(|members| format!("{{{}}}", members.join(","))),
        ]
    })
}

proptest! {
    #![proptest_config(ProptestConfig {
        cases: 48,
        rng_seed: RngSeed::Fixed(15),
        failure_persistence: None,
        ..ProptestConfig::default()
    })]

    #[test]
    fn string_shortcuts_are_exact(texts in vec("[/@AZaz\\[`{]{0,14}|[/a-kÖ]{0,150}", 40), index in 0..9usize) {
        let table = Table::of_texts(texts.clone());
        let parts = table.values(&format!("SPLIT_INDEX(s, '/', {index})"));
        for ((text, part), lower) in texts.iter().zip(parts).zip(table.values("LOWER(s)")) {
            prop_assert_eq!(part, text.split('/').nth(index).filter(|_| !text.is_empty()).unwrap_or("NULL"));
            prop_assert_eq!(lower, text.to_lowercase());
        }
    }

    #[test]
    fn one_class_matches_as_in_the_engine(
        pattern in r"(\(\?i\))?(\\[dDsSwW]|\.|\[\^?[k1ö ]{2}\])(|\+|\+\?|\*)",
        texts in vec("[akK\u{212a}1 ö\u{80}中\n]{0,10}", 50),
    ) {
        let table = Table::of_texts(texts);
        let replace = |pattern| table.values(&format!("REGEXP_REPLACE(s, '{pattern}', '-')"));
        prop_assert_eq!(replace(format!("({pattern})")), replace(pattern));
    }

    #[test]
    fn doubles_round_as_their_text(texts in vec(r"-?[0-9]{1,13}\.[0459]{0,8}|-?[01]\.[0-9]{0,4}(5|49{12,16}|9{12,16})", 200), places in 0..7) {
        let (table, double) = (Table::of_texts(texts), "CAST(s AS DOUBLE)");
        let text = format!("CAST({double} AS STRING)");
        let cast = |value| table.values(&format!("TRY_CAST({value} AS DECIMAL(10, {places}))"));
        prop_assert_eq!(cast(double), cast(&text));
        for name in ["ROUND", "TRUNCATE"] {
            let exact = format!("CAST(CAST({name}(CAST({text} AS DECIMAL(38, 22)), {places}) AS STRING) AS DOUBLE)");
            prop_assert_eq!(table.values(&format!("{name}({double}, {places})")), table.values(&exact));
        }
    }

    #[test]
    fn a_long_constant_array_gives_its_first_match(items in vec(prop::option::of("[a-f]{0,2}"), 20..60), texts in vec(prop::option::of("[a-g]{0,2}"), 50)) {
        let array = Vec::from_iter(items.iter().map(|item| item.as_ref().map_or("NULL".into(), |item| format!("'{item}'")))).join(", ");
        let table = Table::of_texts(texts.clone());
        let [contains, positions] = ["CONTAINS", "POSITION"].map(|name| table.values(&format!("CAST(ARRAY_{name}(ARRAY[{array}], s) AS INT)")));
        for (row, text) in texts.iter().enumerate() {
            let position = items.iter().position(|item| item == text).map_or(0, |at| at + 1);
            prop_assert_eq!(&contains[row], &position.min(1).to_string());
            prop_assert_eq!(&positions[row], &text.as_ref().map_or("NULL".into(), |_| position.to_string()));
        }
    }

    #[test]
    fn the_key_value_shortcut_agrees_with_the_engine(
        pattern in r"(|\^|\[&=\]|\(\?:&\|\^\)|\\W)(a=|aa|&a)\((\[\^&\]|\\d|\.)[*+]\)",
        texts in vec("(a|a=|&|1|ö|\n){0,10}", 100),
    ) {
        let table = Table::of_texts(texts);
        let extract = |pattern| table.values(&format!("REGEXP_EXTRACT(s, '{pattern}', 1)"));
        prop_assert_eq!(extract(format!("(?:{pattern})")), extract(pattern));
    }

    #[test]
    fn division_by_a_constant_is_exact(values in vec(-9..1i64 << 33, 50), divisor in 2..1i64 << 33, shift in 0..32u8) {
        let divisor = (divisor >> shift).max(1);
        let table = Table::of_texts(values.iter().map(i64::to_string).collect::<Vec<_>>());
        let expected: Vec<_> = values.iter().map(|value| (value % divisor).to_string()).collect();
        prop_assert_eq!(table.values(&format!("MOD(CAST(s AS BIGINT), {divisor})")), expected);
    }

    #[test]
    fn decimals_of_64_bits_give_what_wider_ones_do(values in vec((any::<i64>(), 0..64u8), 50), scale in 0..20u8) {
        let narrow = values.iter().map(|(value, shift)| value >> shift).chain([i64::MIN, i64::MAX]);
        let mut texts = Vec::from_iter(narrow.map(i128::from).chain([1 << 63]).map(|value| {
            let mut text = String::new();
            write_decimal(value, scale, &mut text);
            text
        }));
        let wide = Table::of_texts(texts.clone());
        texts.pop();
        let (narrow, value) = (Table::of_texts(texts), format!("CAST(s AS DECIMAL(38, {scale}))"));
        for other in [format!("+ {value}"), "- 0.0000005".into(), "* -0.0125".into(), "* 7".into()] {
            let sql = format!("{value} {other}");
            prop_assert_eq!(&narrow.values(&sql)[..], &wide.values(&sql)[..52]);
        }
    }

    #[test]
    fn a_long_list_finds_short_and_long_strings(texts in vec("(a{11})?[ab]{0,2}", 60)) {
        let list = format!("'{}'", texts[..9].join("', '"));
        let expected: Vec<_> = texts.iter().map(|text| texts[..9].contains(text).to_string().to_uppercase()).collect();
        prop_assert_eq!(Table::of_texts(texts).values(&format!("s IN ({list})")), expected);
    }

    #[test]
    fn formatted_times_are_reused_only_within_their_unit(values in vec((-2..3i64, -1..2i64), 50)) {
        let texts: Vec<_> = values.iter().map(|(minutes, ms)| (minutes * 60_000 + ms).to_string()).collect();
        let (table, time) = (Table::of_texts(texts), "TO_TIMESTAMP_LTZ(CAST(s AS BIGINT), 3)");
        let formatted = table.values(&format!("DATE_FORMAT({time}, 'yyyy-MM-dd HH:mm')"));
        prop_assert_eq!(formatted, table.values(&format!("LEFT(CAST({time} AS STRING), 16)")));
    }

    #[test]
    fn values_survive_their_text(values in vec((any::<i128>(), 0..39u8, any::<f64>()), 100)) {
        let written = |write: &dyn Fn(&mut String)| {
            let mut text = String::new();
            write(&mut text);
            text
        };
        for (number, scale, double) in values {
            let (decimal, ms) = (number >> (1 + 3 * scale), (number % 62_000_000_000_000) as i64);
            let text = written(&|out| write_decimal(decimal, scale, out));
            prop_assert_eq!(parse_decimal(&text, 38, scale), Some(decimal));
            for double in [double, parse_double(&text).unwrap()] {
                prop_assert_eq!(parse_double(&written(&|out| write_double(double, out))), Some(double));
            }
            prop_assert_eq!(parse_timestamp(&written(&|out| write_timestamp(ms, 3, 'T', out)), 3), Some(ms));
        }
    }

    /// A path that is no constant is followed in the parsed document.
    #[test]
    fn documents_with_one_skeleton_give_what_the_parser_does(
        skeletons in vec(json_skeletons(), 1..20),
        rows in vec((0..20usize, vec(0..60usize, 1..9)), 150),
    ) {
        let valid = ["1", "-0.50", "12345678901e+2", "null", "true", r#""""#, r#""größer, \"b\":""#, r#""a long plain text}""#];
        let others = ["01", "1.", "nul", "", " 1", "1 ", "1,2", "[]", r#"{"a":3}"#, r#""\x""#, "\"", r#""a":1"#];
        let document = |(skeleton, picks): &(usize, Vec<usize>)| {
            let scalar = |at: &usize| *others.get(*at).filter(|_| picks.len() > 6).unwrap_or(&valid[at % valid.len()]);
            let mut scalars = picks.iter().cycle().map(scalar);
            let parts = skeletons[skeleton % skeletons.len()].split('?').map(String::from);
            parts.reduce(|text, part| text + scalars.next().unwrap() + &part).unwrap() + ["", " ", "}"][picks[0].saturating_sub(57)]
        };
        let texts = Vec::from_iter(rows.iter().map(document));
        // A thread keeps its skeletons, and those of earlier cases would leave no room.
        let compared = std::thread::spawn(|| {
            let table = Table::of_texts(texts);
            for path in ["$", "$.a", "$.b.a", "$[0]", "$[-1].a", "lax $.a[1]", "$.a_name_beyond_sixteen_bytes"] {
                let parsed = table.values(&format!("JSON_VALUE(s, '{path}' || LEFT(s, 0))"));
                assert_eq!(table.values(&format!("JSON_VALUE(s, '{path}')")), parsed, "{path}");
            }
        });
        prop_assert!(compared.join().is_ok());
    }

    #[test]
    fn any_text_is_a_value_or_null(
        texts in vec(r#"(2024-1-1 |1:1:1\.)?[-+0-9.:eö ]{0,12}|[0-9]{30,45}|([\[\]{}:,1 ]|"a"|"\\""){0,8}"#, 100),
    ) {
        let table = Table::of_texts(texts);
        for ty in ["INT", "DECIMAL(38, 3)", "DOUBLE", "DATE", "TIME(3)", "TIMESTAMP(9)"] {
            prop_assert_eq!(table.values(&format!("TRY_CAST(s AS {ty})")).len(), 100);
        }
        for sql in ["UNIX_TIMESTAMP(s, 'yMdX')", "TO_TIMESTAMP(s)", "JSON_VALUE(s, '$[0]')", "JSON_QUERY(s, '$')"] {
            prop_assert_eq!(table.values(sql).len(), 100);
        }
    }

    #[test]
    fn time_patterns_read_any_text_and_what_they_wrote(
        pattern in r"([GyuMLdDEecaHkKhmsSAnNVzOZXxp]{1,2}|MMM|SSSSSSSSS|[\[\] :ö]){0,8}",
        texts in vec(r"([0-9]{1,15}|[-+: Zö]|GMT|Jun|PM|Europe/){0,8}", 50),
        ms in 0..4_000_000_000_000i64,
        zone in "[-+](0[0-9]|1[0-8]):[0-5][0-9]|Europe/Dublin|America/St_Johns",
    ) {
        let table = Table { zone: zone.parse().unwrap(), ..Table::of_texts(texts) };
        for name in ["TO_TIMESTAMP", "UNIX_TIMESTAMP", "DATE_FORMAT"] {
            let text = if name == "DATE_FORMAT" { "NOW()" } else { "s" };
            if let Err(error) = table.select(&format!("{name}({text}, '{pattern}')"), "TRUE") {
                prop_assert!(error.message().contains("cannot use the pattern"), "{}", error);
            }
        }
        let (time, full) = (format!("TO_TIMESTAMP_LTZ({ms}, 3)"), "'EEEE ppd MMM yyyy G[ h:mm:ss.SSS a] VV'");
        let read = table.values(&format!("TO_TIMESTAMP(DATE_FORMAT({time}, {full}), {full})"));
        prop_assert_eq!(read, table.values(&time));
        let (seconds, full) = (ms / 1000, "'EEE MMMM d yyyy K:m:s a Z'");
        let read = table.values(&format!("UNIX_TIMESTAMP(FROM_UNIXTIME({seconds}, {full}), {full})"));
        prop_assert_eq!(&read[0], &seconds.to_string());
    }

    #[test]
    fn any_zone_is_refused_or_survives_its_name(names in vec("(GMT|UTC|UT)?[-+Zö]?[0-9:ö]{0,8}", 100)) {
        for zone in names.iter().filter_map(|name| name.parse::<ZoneId>().ok()) {
            prop_assert_eq!(zone.to_string().parse(), Ok(zone));
        }
    }

    #[test]
    fn any_pattern_works_or_is_refused(patterns in vec(r"\$?([\[\]()?.*%_\\^$:QEMdSsö1-]|''|\(\?){0,6}", 4)) {
        let table = Table::of_texts(vec!["[1]", "ö\n", "2024-01-01 00:00:00"]);
        for pattern in patterns {
            for start in ["REGEXP_COUNT(s,", "JSON_VALUE(s,", "DATE_FORMAT(s,", "TO_DATE(s,", "(s SIMILAR TO"] {
                if let Err(error) = table.select(&format!("{start} '{pattern}')"), "TRUE") {
                    prop_assert!(error.message().contains("cannot use the pattern"), "{}", error);
                }
            }
        }
    }
}
