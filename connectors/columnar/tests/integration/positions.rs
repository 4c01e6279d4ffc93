//! File positions are stored in snapshots, so these numbers are frozen.

use std::path::Path;

use flott_columnar::{OrcFiles, ParquetFiles};
use flott_connectors::files::Position;

use crate::kit::read_from;

#[test]
fn a_position_of_an_earlier_version_is_found() {
    let folder = Path::new(flott_testing::crate_folder()).join("testdata");
    let path = folder.join("pyarrow.parquet");
    for (offset, lines, expected) in [(4, 1, &[2, 3][..]), (5, 0, &[3]), (1950, 0, &[3]), (1951, 0, &[])] {
        let rest = read_from(&ParquetFiles::<(i64,)>::new(&path), &path, Position { offset, lines }).unwrap();
        assert_eq!(rest.iter().map(|row| row.0).collect::<Vec<_>>(), expected, "{offset}, {lines}");
    }
    let path = folder.join("before_1970.orc");
    for (offset, lines, expected) in [(3, 598, &[598, 599][..]), (4, 0, &[])] {
        let rest = read_from(&OrcFiles::<(i64,)>::new(&path), &path, Position { offset, lines }).unwrap();
        assert_eq!(rest.iter().map(|row| row.0).collect::<Vec<_>>(), expected, "{offset}, {lines}");
    }
}
