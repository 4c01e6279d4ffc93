//! The rows that a join stores of each input, in a snapshot.

use flott_types::Type;

use super::multi::MultiJoin;
use super::partners::COUNT_BYTES;
use super::spec::StreamingJoin;
use super::window::WindowJoin;
use crate::lists::stored_rows;
use crate::row::token::{pairs, take_int};
use crate::view::View;

const SIDES: [&str; 2] = ["left", "right"];

fn side(name: String, keys: usize, types: &[Type], has_count: bool, has_number: bool) -> (String, View) {
    let tables = [name.clone(), format!("{name}.more")];
    let view = View::new(keys, types.into(), move |group, emit| {
        tables.iter().try_for_each(|table| {
            stored_rows(group, table, &mut |key, mut row| {
                // It marks a key with slices.
                if has_number && row.is_empty() {
                    return Ok(());
                }
                row = &row[if has_count { COUNT_BYTES } else { 0 }..];
                if has_number {
                    take_int(&mut row);
                }
                emit(&[key, row])
            })
        })
    });
    (name, view)
}

impl StreamingJoin {
    pub fn views(&self) -> Vec<(String, View)> {
        let shape = &self.shape;
        (0..2)
            .map(|at| {
                side(SIDES[at].into(), shape.keys(), &shape.types[at], shape.outer[at], self.has_number(at))
            })
            .collect()
    }
}

impl MultiJoin {
    pub fn views(&self) -> Vec<(String, View)> {
        self.types
            .iter()
            .enumerate()
            .map(|(at, types)| side(format!("input-{at}"), self.keys, types, false, false))
            .collect()
    }
}

impl WindowJoin {
    pub fn views(&self) -> Vec<(String, View)> {
        let view = |(name, types): (&'static str, &Vec<Type>)| {
            let view = View::new(self.shape.keys(), types.clone(), move |group, emit| {
                group.chunks(name, |_, chunk| {
                    pairs(chunk)
                        .filter(|(key, _)| group.wants(key))
                        .try_for_each(|(key, row)| emit(&[key, row]))
                })
            });
            (name.into(), view)
        };
        SIDES.into_iter().zip(&self.shape.types).map(view).collect()
    }
}
