//! Matches a file's columns to a record's fields.

use csv::StringRecord;

/// A row of a file as a header.
pub struct Header {
    /// Column names: the field name for matched columns, the original for others.
    pub names: StringRecord,
    /// How many fields have a column.
    pub found: usize,
    /// Whether all matches were exact.
    pub is_exact: bool,
}

/// Finds the columns of `fields` in `row`. Without an exact match it ignores case, spaces and punctuation,
/// and then a unit in brackets: `Price [EUR]`.
pub fn match_names(row: &StringRecord, fields: &[&'static str]) -> Header {
    let mut columns: Vec<Option<&str>> =
        row.iter().map(|name| fields.iter().find(|field| **field == name).copied()).collect();
    let exact = columns.iter().flatten().count();
    type Simplified = fn(&str) -> String;
    let ways: [(Simplified, Simplified); 3] = [
        (letters, letters),
        (|name| letters(without_unit(name)), letters),
        (|name| without_accents(&letters(without_unit(name))), |field| without_accents(&letters(field))),
    ];
    for (of_column, of_field) in ways {
        let loose: Vec<String> = row.iter().map(of_column).collect();
        for field in fields {
            let wanted = of_field(field);
            let mut alike =
                (0..loose.len()).filter(|column| columns[*column].is_none() && loose[*column] == wanted);
            if !columns.contains(&Some(field))
                && let (Some(column), None) = (alike.next(), alike.next())
            {
                columns[column] = Some(field);
            }
        }
    }
    let found = fields.iter().filter(|field| columns.contains(&Some(field))).count();
    let names = columns.iter().zip(row).map(|(field, name)| field.unwrap_or(name)).collect();
    Header { names, found, is_exact: found <= exact }
}

/// A name without the brackets at its end.
fn without_unit(name: &str) -> &str {
    match name.trim_end().ends_with([')', ']', '}', '>']).then(|| name.find(['(', '[', '{', '<'])) {
        Some(Some(at)) if !name[..at].trim().is_empty() => &name[..at],
        _ => name,
    }
}

/// Normalizes a name for loose matching. A name that contains a delimiter is a wrongly split row.
fn letters(name: &str) -> String {
    if name.contains([',', ';', '\t', '|']) {
        return name.to_string();
    }
    // In capitals `ß` is `SS`.
    let letters: String = name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_uppercase).collect();
    if letters.is_empty() { name.trim().to_string() } else { letters }
}

/// Strips accents: some programs omit them, and some write combining characters, which [`letters`] drops.
fn without_accents(letters: &str) -> String {
    /// The letters from `À` to `ž` without accents.
    const PLAIN: &[u8; 192] = b"AAAAAA.CEEEEIIII.NOOOOO..UUUUY.SAAAAAA.CEEEEIIII.NOOOOO..UUUUY.Y\
        AAAAAACCCCCCCCDD..EEEEEEEEEEGGGGGGGGHH..IIIIIIIII...JJKK.LLLLLL....NNNNNN...OOOOOO..RRRRRRSSSSSSSSTTTT..UUUUUUUUUUUUWWYYYZZZZZZ.";
    let plain = |letter: char| {
        let at = (letter as usize).checked_sub('À' as usize)?;
        PLAIN.get(at).filter(|plain| **plain != b'.').map(|plain| char::from(*plain))
    };
    letters.chars().map(|letter| plain(letter).unwrap_or(letter)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_found_however_their_names_are_typed() {
        let fields = &["id", "unit_price", "no"];
        let row = StringRecord::from(vec!["Unit Price", " ID", "note", "No", "no"]);
        let header = match_names(&row, fields);
        assert_eq!(header.names, vec!["unit_price", "id", "note", "No", "no"]);
        assert_eq!((header.found, header.is_exact), (3, false));
        let units = StringRecord::from(vec!["ID", "Unit Price [EUR, net]", "No (old)", "No (new)"]);
        let header = match_names(&units, fields);
        assert_eq!(header.names, vec!["id", "unit_price", "No (old)", "No (new)"]);
        let umlauts = &["Größe", "Straße", "Prénom"];
        for row in [
            ["GRÖSSE", "STRASSE", "PRÉNOM"],
            ["Gro\u{308}ße", "Straße", "Pre\u{301}nom"],
            ["grosse", "strasse", "prenom"],
        ] {
            assert_eq!(
                match_names(&StringRecord::from(row.to_vec()), umlauts).names,
                umlauts.to_vec(),
                "{row:?}"
            );
        }
        let twice = match_names(&StringRecord::from(vec!["ID", "Id"]), fields);
        assert_eq!(twice.found, 0, "which of them is meant is not known");
    }
}
