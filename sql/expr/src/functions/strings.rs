//! String functions. Positions count characters from 1.

use super::search::{find, split, split_at_byte};
use super::{Function, form, function};
use crate::Expr;
use crate::kernel::{Call, Output};
use crate::views::check_length;

const TEST: &str = "STRING -> BOOLEAN | NUMERIC -> BOOLEAN";

pub(super) const FUNCTIONS: &[Function] = &[
    function("CHAR_LENGTH", "STRING -> INT", |call| {
        let text = call.text(0);
        call.numbers(|row| Ok(Some(length(text(row)))))
    }),
    function("UPPER", "STRING -> STRING", |call| call.change_case(true)),
    function("LOWER", "STRING -> STRING", |call| call.change_case(false)),
    function("INITCAP", "STRING -> STRING", capitalise),
    function("||", "PRINTABLE, PRINTABLE -> STRING", concat),
    function("CONCAT", "STRING... -> STRING", concat),
    function("CONCAT_WS", "STRING... -> STRING", concat_with).strict_args(1),
    function("SUBSTRING", "STRING, INTEGER, INTEGER? -> STRING", substring),
    function("LEFT", "STRING, INTEGER -> STRING", |call| {
        let count = call.number(1);
        call.parts(|row, text| Ok(Some(0..offset(text, count(row)))))
    }),
    function("RIGHT", "STRING, INTEGER -> STRING", |call| {
        let count = call.number(1);
        call.parts(|row, text| Ok(Some(offset(text, length(text).saturating_sub(count(row)))..text.len())))
    }),
    function("TRIM", "STRING, STRING? -> STRING", |call| trim(call, true, true)),
    function("LTRIM", "STRING, STRING? -> STRING", |call| trim(call, true, false)),
    function("RTRIM", "STRING, STRING? -> STRING", |call| trim(call, false, true)),
    function("LPAD", "STRING, INTEGER, STRING -> STRING", |call| pad(call, true)).fallible(),
    function("RPAD", "STRING, INTEGER, STRING -> STRING", |call| pad(call, false)).fallible(),
    function("REPEAT", "STRING, INTEGER -> STRING", repeat).fallible(),
    function("REPLACE", "STRING, STRING, STRING -> STRING", replace).costly().fallible(),
    function("TRANSLATE", "STRING, STRING, STRING -> STRING", translate).costly().strict_args(1),
    function("OVERLAY", "STRING, STRING, INTEGER, INTEGER? -> STRING", overlay),
    function("REVERSE", "STRING -> STRING", |call| {
        let text = call.text(0);
        call.texts(|row, out| {
            out.extend(text(row).chars().rev());
            Ok(Some(()))
        })
    }),
    function("LOCATE", "STRING, STRING, INTEGER? -> INT", locate),
    function("INSTR", "STRING, STRING, INTEGER?, INTEGER? -> INT", occurrence)
        .rewrite(|args| {
            (args.len() == 2).then(|| Expr::call("LOCATE", args.drain(..).rev().collect())).transpose()
        })
        .fallible(),
    function("IS_ALPHA", TEST, |call| test(call, false, |text| text.chars().all(char::is_alphabetic)))
        .strict_args(0),
    function("IS_DIGIT", TEST, |call| {
        test(call, call.args[0].ty.is_integer(), |text| text.bytes().all(|byte| byte.is_ascii_digit()))
    })
    .strict_args(0),
    function("IS_DECIMAL", TEST, |call| {
        test(call, true, |text| flott_types::text::parse_double(text).is_some())
    })
    .strict_args(0),
    form("ELT", "INTEGER, STRING... -> STRING | INTEGER, BYTES... -> BYTES").rewrite(|args| {
        let (index, mut branches) = (args.remove(0), Vec::new());
        crate::expr::check_size(index.size() * args.len())?;
        for (at, value) in (1..).zip(args.drain(..)) {
            branches.extend([Expr::call("=", vec![index.clone(), Expr::bigint(at)])?, value]);
        }
        branches.push(Expr::null(flott_types::Type::Null));
        Expr::call("CASE", branches).map(Some)
    }),
    function("STARTSWITH", "STRING, STRING -> BOOLEAN | BYTES, BYTES -> BOOLEAN", |call| {
        let (text, part) = (call.bytes(0), call.bytes(1));
        call.booleans(|row| Ok(Some(text(row).starts_with(part(row)))))
    }),
    function("ENDSWITH", "STRING, STRING -> BOOLEAN | BYTES, BYTES -> BOOLEAN", |call| {
        let (text, part) = (call.bytes(0), call.bytes(1));
        call.booleans(|row| Ok(Some(text(row).ends_with(part(row)))))
    }),
    function(
        "SPLIT_INDEX",
        "STRING, STRING, INTEGER -> STRING | STRING, INTEGER, INTEGER -> STRING",
        split_index,
    )
    .rewrite(|args| {
        if args[1].ty.is_integer() {
            let is_code = Expr::call("BETWEEN", vec![args[1].clone(), Expr::bigint(1), Expr::bigint(255)])?;
            let separator = Expr::call("CHR", vec![args[1].clone()])?;
            args[1] = match args[1].as_i64() {
                Some(1..=255) => separator,
                _ => Expr::call("CASE", vec![is_code, separator, Expr::null(flott_types::Type::String)])?,
            };
        }
        Ok(None)
    }),
    // Cuts a value to a length, and pads it to that if the length is fixed.
    function("$FIT", "STRING, INTEGER, BOOLEAN -> STRING | BYTES, INTEGER, BOOLEAN -> BYTES", fit).fallible(),
    function("ASCII", "STRING -> INT", |call| {
        let text = call.bytes(0);
        call.numbers(|row| Ok(Some(text(row).first().map_or(0, |byte| i64::from(*byte as i8)))))
    }),
    function("CHR", "INTEGER -> STRING", |call| {
        let code = call.number::<i64>(0);
        call.texts(|row, out| {
            out.extend((code(row) >= 0).then(|| char::from(code(row) as u8)));
            Ok(Some(()))
        })
    }),
    function("$COUNT_CHAR", "STRING, STRING -> BIGINT", count_char)
        .strict_args(0)
        .costly()
        .fails_if(|args, _| args[1].as_str().is_none_or(str::is_empty)),
];

fn length(text: &str) -> i64 {
    text.chars().count() as i64
}

/// The bytes of the first `chars` characters, or of all.
#[inline]
fn offset(text: &str, chars: i64) -> usize {
    let chars = (chars.max(0) as usize).min(text.len());
    if text.as_bytes()[..chars].is_ascii() {
        chars
    } else {
        text.char_indices().nth(chars).map_or(text.len(), |(at, _)| at)
    }
}

fn capitalise(call: &Call) -> Output {
    let text = call.text(0);
    call.texts(|row, out| {
        let mut is_in_word = false;
        for one in text(row).chars() {
            out.push(if is_in_word { one.to_ascii_lowercase() } else { one.to_ascii_uppercase() });
            is_in_word = one.is_ascii_alphanumeric();
        }
        Ok(Some(()))
    })
}

fn concat(call: &Call) -> Output {
    let parts: Vec<_> = (0..call.args.len()).map(|at| call.text(at)).collect();
    call.texts(|row, out| {
        out.extend(parts.iter().map(|part| part(row)));
        Ok(Some(()))
    })
}

fn concat_with(call: &Call) -> Output {
    let separator = call.text(0);
    let parts: Vec<_> = (1..call.args.len()).map(|at| (call.is_valid(at), call.text(at))).collect();
    call.texts(|row, out| {
        for (count, (_, part)) in parts.iter().filter(|(is_valid, _)| is_valid(row)).enumerate() {
            out.extend([if count > 0 { separator(row) } else { "" }, part(row)]);
        }
        Ok(Some(()))
    })
}

fn substring(call: &Call) -> Output {
    let (from, count) = (call.number::<i64>(1), call.integer_or(2, i64::MAX));
    call.parts(|row, text| {
        let skipped = if from(row) < 0 { length(text) + from(row) } else { (from(row) - 1).max(0) };
        let start = if skipped < 0 { text.len() } else { offset(text, skipped) };
        Ok((count(row) >= 0).then(|| start..start + offset(&text[start..], count(row))))
    })
}

fn trim(call: &Call, at_start: bool, at_end: bool) -> Output {
    let set = call.text_or(1, " ");
    call.parts(|row, text| {
        let is_trimmed = |one| set(row).chars().any(|other| other == one);
        let head = if at_end { text.trim_end_matches(is_trimmed) } else { text };
        let kept = if at_start { head.trim_start_matches(is_trimmed) } else { head };
        Ok(Some(head.len() - kept.len()..head.len()))
    })
}

fn pad(call: &Call, at_start: bool) -> Output {
    let (text, width, filler) = (call.text(0), call.number::<i64>(1), call.text(2));
    call.texts(|row, out| {
        if width(row) < 0 || filler(row).is_empty() {
            return Ok(None);
        }
        check_length(width(row) as usize)?;
        let kept = &text(row)[..offset(text(row), width(row))];
        out.push_str(if at_start { "" } else { kept });
        out.extend(filler(row).chars().cycle().take((width(row) - length(kept)) as usize));
        out.push_str(if at_start { kept } else { "" });
        Ok(Some(()))
    })
}

fn repeat(call: &Call) -> Output {
    let (text, count) = (call.text(0), call.number::<i64>(1));
    call.texts(|row, out| {
        let count = if text(row).is_empty() { 0 } else { count(row).max(0) as usize };
        check_length(text(row).len().saturating_mul(count))?;
        out.extend(std::iter::repeat_n(text(row), count));
        Ok(Some(()))
    })
}

fn replace(call: &Call) -> Output {
    let (text, old, new) = (call.text(0), call.text(1), call.text(2));
    call.texts(|row, out| {
        let (start, text, new) = (out.len(), text(row), new(row));
        let append = |(count, part): (usize, &str)| {
            if count > 0 {
                out.push_str(new);
            }
            out.push_str(part);
            check_length(out.len() - start)
        };
        match old(row) {
            "" => text.split("").enumerate().try_for_each(append),
            old => split(text, old).map(|part| &text[part]).enumerate().try_for_each(append),
        }
        .map(Some)
    })
}

fn translate(call: &Call) -> Output {
    let (text, sets) = (call.text(0), [1, 2].map(|at| (call.is_valid(at), call.text(at))));
    call.texts(|row, out| {
        let [from, to] = sets.each_ref().map(|(is_valid, set)| if is_valid(row) { set(row) } else { "" });
        out.extend(text(row).chars().filter_map(|one| {
            from.chars().position(|other| other == one).map_or(Some(one), |at| to.chars().nth(at))
        }));
        Ok(Some(()))
    })
}

fn overlay(call: &Call) -> Output {
    let (text, new, from, count) = (call.text(0), call.text(1), call.number::<i64>(2), call.integer_or(3, 0));
    call.texts(|row, out| {
        let text = text(row);
        if (1..=length(text)).contains(&from(row)) {
            let (head, rest) = text.split_at(offset(text, from(row) - 1));
            let count = if call.args.len() > 3 { count(row) } else { length(new(row)) };
            out.extend([head, new(row), if count > 0 { &rest[offset(rest, count)..] } else { "" }]);
        } else {
            out.push_str(text);
        }
        Ok(Some(()))
    })
}

fn locate(call: &Call) -> Output {
    let (part, text, from) = (call.text(0), call.text(1), call.integer_or(2, 1));
    call.numbers(|row| {
        let (part, text) = (part(row), text(row));
        let start = if part.is_empty() { 0 } else { offset(text, from(row).saturating_sub(1)) };
        Ok(Some(
            find(&text.as_bytes()[start..], part.as_bytes()).map_or(0, |at| length(&text[..start + at]) + 1),
        ))
    })
}

/// False for NULL and for empty text. All numbers of a type have one answer, even NULL.
fn test(call: &Call, for_numbers: bool, passes: fn(&str) -> bool) -> Output {
    if call.args[0].ty.is_numeric() {
        return call.booleans(|_| Ok(Some(for_numbers)));
    }
    let (text, is_valid) = (call.text(0), call.is_valid(0));
    call.booleans(|row| Ok(Some(is_valid(row) && !text(row).is_empty() && passes(text(row)))))
}

/// The nth occurrence from a position on, or backwards from a negative one. Occurrences may overlap.
fn occurrence(call: &Call) -> Output {
    let (text, part, from, nth) = (call.text(0), call.text(1), call.integer_or(2, 1), call.integer_or(3, 1));
    call.numbers(|row| {
        let (text, part, from) = (text(row), part(row), from(row));
        let skipped =
            usize::try_from(nth(row).saturating_sub(1)).map_err(|_| "the occurrence must be positive")?;
        let passed = from.unsigned_abs().saturating_sub(1) as usize;
        let starts = text.char_indices().map(|(at, _)| at);
        let found = match from {
            0 => None,
            _ if part.is_empty() => Some(0),
            1.. => starts.skip(passed).filter(|at| text[*at..].starts_with(part)).nth(skipped),
            _ => {
                let text = &text[..starts.clone().chain([text.len()]).nth_back(passed).unwrap_or(0)];
                starts
                    .rev()
                    .filter(|at| text.get(*at..).is_some_and(|rest| rest.starts_with(part)))
                    .nth(skipped)
            }
        };
        Ok(Some(found.map_or(0, |at| length(&text[..at]) + 1)))
    })
}

fn split_index(call: &Call) -> Output {
    if let (Some(&[byte]), Some(index @ 0..)) =
        (call.args[1].as_str().map(str::as_bytes), call.args[2].as_i64())
    {
        return call.parts(|_, text| Ok(split_at_byte(text.as_bytes(), byte, index as usize)));
    }
    let (separator, index) = (call.text(1), call.number::<i64>(2));
    call.parts(|row, text| {
        let part = match separator(row) {
            _ if text.is_empty() || index(row) < 0 => None,
            "" => text.split(char::is_whitespace).nth(index(row) as usize),
            separator => return Ok(split(text, separator).nth(index(row) as usize)),
        };
        Ok(part.map(|part| {
            let start = part.as_ptr().addr() - text.as_ptr().addr();
            start..start + part.len()
        }))
    })
}

fn fit(call: &Call) -> Output {
    let (length, is_fixed) = (call.integer_or(1, 0)(0) as usize, call.integer_or(2, 0)(0) == 1);
    if *call.ty == flott_types::Type::Bytes {
        let bytes = call.bytes(0);
        let (values, nulls) = call.collect(|row| {
            let count = if is_fixed { length } else { length.min(bytes(row).len()) };
            check_length(count)?;
            Ok(Some(Vec::from_iter(bytes(row).iter().copied().chain(std::iter::repeat(0)).take(count))))
        })?;
        let values: arrow_array::ArrayRef =
            std::sync::Arc::new(arrow_array::BinaryViewArray::from_iter_values(values));
        return Ok(crate::columns::with_nulls(&values, nulls));
    }
    let text = call.text(0);
    call.texts(|row, out| {
        let padding =
            std::iter::repeat_n(' ', if is_fixed { check_length(length).map(|()| length)? } else { 0 });
        out.extend(text(row).chars().chain(padding).take(length));
        Ok(Some(()))
    })
}

/// Nexmark's function: counts the first byte of the second argument, and gives 0 for a null text.
fn count_char(call: &Call) -> Output {
    let (text, has_text, sought, has_sought) =
        (call.text(0), call.is_valid(0), call.text(1), call.is_valid(1));
    call.numbers(|row| match sought(row).as_bytes() {
        _ if !has_text(row) => Ok(Some(0)),
        [byte, ..] if has_sought(row) => {
            Ok(Some(memchr::memchr_iter(*byte, text(row).as_bytes()).count() as i64))
        }
        _ => Err("the character to count is missing"),
    })
}
