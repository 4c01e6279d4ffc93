//! Functions that sort arrays, or treat them as sets. NULLs are equal to each other.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef};
use flott_types::{Column, Type};

use super::{Items, gather, order, pick, rows_of, unify_sought, with_sorted_maps};
use crate::Expr;
use crate::functions::json::document::sort_positions;
use crate::functions::{Function, function};
use crate::kernel::{Call, Output};
use crate::typing::has_map;
use crate::typing::unify;

pub(in crate::functions) const FUNCTIONS: &[Function] = &[
    function("ARRAY_APPEND", "ARRAY, T", |call| insert(call, true)).rule(with_item).strict_args(1),
    function("ARRAY_PREPEND", "ARRAY, T", |call| insert(call, false)).rule(with_item).strict_args(1),
    function("ARRAY_REMOVE", "ARRAY, T", remove).rule(with_item).strict_args(1),
    function("ARRAY_SORT", "ARRAY, BOOLEAN?, BOOLEAN?", sort)
        .rule(|args| plain_item(args).map(|_| args[0].ty.clone())),
    function("ARRAY_MAX", "ARRAY", |call| extreme(call, true)).rule(plain_item),
    function("ARRAY_MIN", "ARRAY", |call| extreme(call, false)).rule(plain_item),
    function("ARRAY_UNION", "ARRAY, ARRAY", |call| combine(call, |_, _| true)).rule(same_arrays),
    function("ARRAY_EXCEPT", "ARRAY, ARRAY", |call| combine(call, |_, right| !right)).rule(same_arrays),
    function("ARRAY_INTERSECT", "ARRAY, ARRAY", |call| combine(call, |left, right| left && right))
        .rule(same_arrays),
    function("MAP_ENTRIES", "MAP", entries).rule(|args| {
        let Type::Map(key, value) = args[0].ty.clone() else { return None };
        Some(Type::Array(Type::Row(vec![Column::new("key", *key), Column::new("value", *value)]).into()))
    }),
    function("MAP_FROM_ARRAYS", "ARRAY, ARRAY", |call| from_arrays(call, false))
        .rule(map_of_arrays)
        .fallible(),
    function("$MAP_FROM_ARRAYS", "ARRAY, ARRAY", |call| from_arrays(call, true))
        .rule(map_of_arrays)
        .fallible(),
    function("MAP_UNION", "MAP...", |call| merge_maps(call, false)).rule(|args| unify(args)),
    // Equal maps are then equal entry by entry.
    function("$SORT_MAP", "MAP -> SAME", |call| merge_maps(call, true)),
    // At any depth. Entries with one key all stay.
    function("$SORT_MAPS", "ANY -> SAME", |call| Ok(with_sorted_maps(&call.columns[0])?)),
];

fn map_of_arrays(args: &mut [Expr]) -> Option<Type> {
    match (&args[0].ty, &args[1].ty) {
        (Type::Array(key), Type::Array(value)) if !has_map(key) => {
            Some(Type::Map(key.clone(), value.clone()))
        }
        _ => None,
    }
}

fn with_item(args: &mut [Expr]) -> Option<Type> {
    unify_sought(args).map(|()| args[0].ty.clone())
}

fn plain_item(args: &mut [Expr]) -> Option<Type> {
    if let Type::Array(item) = &args[0].ty {
        Some((**item).clone()).filter(|ty| !ty.is_nested())
    } else {
        None
    }
}

fn same_arrays(args: &mut [Expr]) -> Option<Type> {
    unify(args)
}

fn insert(call: &Call, is_last: bool) -> Output {
    let (items, mask) = (Items::of(&call.columns[0]), call.mask(1));
    gather(call, &[&[items.columns[0].clone(), call.columns[1].clone()]], |row, picks| {
        picks.extend((!is_last).then_some((1, row & mask)));
        picks.extend(items.range(row).map(|at| (0, at)));
        picks.extend(is_last.then_some((1, row & mask)));
        Ok(Some(()))
    })
}

fn remove(call: &Call) -> Output {
    let (items, mask) = (Items::of(&call.columns[0]), call.mask(1));
    let order = order(&items.columns[0], &call.columns[1])?;
    gather(call, &[items.columns], |row, picks| {
        picks.extend(items.range(row).filter(|at| order(*at, row & mask).is_ne()).map(|at| (0, at)));
        Ok(Some(()))
    })
}

fn validity(column: &ArrayRef) -> impl Fn(usize) -> bool + use<> {
    let nulls = column.logical_nulls();
    move |at| nulls.as_ref().is_none_or(|nulls| nulls.is_valid(at))
}

/// Takes whether to ascend, and whether NULLs come first. They are the least values unless it is given.
fn sort(call: &Call) -> Output {
    let (items, ascends, nulls_first) =
        (Items::of(&call.columns[0]), call.integer_or(1, 1), call.integer_or(2, -1));
    let (order, is_valid) = (order(&items.columns[0], &items.columns[0])?, validity(&items.columns[0]));
    let mut sorted = Vec::new();
    gather(call, &[items.columns], |row, picks| {
        let ascends = ascends(row) == 1;
        let nulls_first = if nulls_first(row) < 0 { ascends } else { nulls_first(row) == 1 };
        sorted.extend(items.range(row).map(|at| at as u32));
        sort_positions(&mut sorted, &|a, b| {
            let (a, b) = (a as usize, b as usize);
            let rank = |at| is_valid(at) == nulls_first;
            rank(a).cmp(&rank(b)).then_with(|| if ascends { order(a, b) } else { order(b, a) })
        });
        picks.extend(sorted.drain(..).map(|at| (0, at as usize)));
        Ok(Some(()))
    })
}

fn extreme(call: &Call, is_max: bool) -> Output {
    let values = &Items::of(&call.columns[0]).columns[0];
    let (order, is_valid) = (order(values, values)?, validity(values));
    pick(call, |_, items| {
        let better =
            |best, at| if if is_max { order(at, best) } else { order(best, at) }.is_gt() { at } else { best };
        Ok(items.filter(|at| is_valid(*at)).reduce(better))
    })
}

/// One part of all arguments' items as one column, and where each argument's begin in it.
fn joined(all: &[Items], part: usize) -> Result<(ArrayRef, Vec<usize>), arrow_schema::ArrowError> {
    let columns: Vec<&dyn Array> = all.iter().map(|items| &*items.columns[part]).collect();
    let starts =
        columns.iter().scan(0, |end, column| Some(std::mem::replace(end, *end + column.len()))).collect();
    Ok((arrow_select::concat::concat(&columns)?, starts))
}

/// Calls `keep` with the positions of each distinct item of a row, in ascending order of both.
fn each_distinct(
    positions: &mut [u32],
    order: &dyn Fn(usize, usize) -> std::cmp::Ordering,
    keep: &mut dyn FnMut(&[u32]),
) {
    sort_positions(positions, &|a, b| order(a as usize, b as usize).then(a.cmp(&b)));
    positions.chunk_by(|a, b| order(*a as usize, *b as usize).is_eq()).for_each(keep);
}

fn positions_of(all: &[Items], starts: &[usize], row: usize, positions: &mut Vec<u32>) {
    positions.clear();
    for (items, start) in all.iter().zip(starts) {
        positions.extend(items.range(row).map(|at| (start + at) as u32));
    }
}

/// The distinct items, in the order of their first places, that pass a test of which arrays have them.
fn combine(call: &Call, is_kept: fn(bool, bool) -> bool) -> Output {
    let all: Vec<Items> = call.columns.iter().map(Items::of).collect();
    let (values, starts) = joined(&all, 0)?;
    let (order, mut positions) = (order(&values, &values)?, Vec::new());
    gather(call, &[std::slice::from_ref(&values)], |row, picks| {
        let start = picks.len();
        positions_of(&all, &starts, row, &mut positions);
        each_distinct(&mut positions, &order, &mut |equal| {
            let (first, last) = (equal[0] as usize, equal[equal.len() - 1] as usize);
            picks.extend(is_kept(first < starts[1], last >= starts[1]).then_some((0, first)));
        });
        picks[start..].sort_unstable();
        Ok(Some(()))
    })
}

/// The last of equal keys wins.
fn merge_maps(call: &Call, is_sorted: bool) -> Output {
    let all: Vec<Items> = call.columns.iter().map(Items::of).collect();
    let ((keys, starts), (values, _)) = (joined(&all, 0)?, joined(&all, 1)?);
    let (order, mut positions) = (order(&keys, &keys)?, Vec::new());
    gather(call, &[std::slice::from_ref(&keys), &[values]], |row, picks| {
        let start = picks.len();
        positions_of(&all, &starts, row, &mut positions);
        each_distinct(&mut positions, &order, &mut |equal| picks.push((0, equal[equal.len() - 1] as usize)));
        if !is_sorted {
            picks[start..].sort_unstable();
        }
        Ok(Some(()))
    })
}

fn entries(call: &Call) -> Output {
    let (items, Type::Array(entry)) = (Items::of(&call.columns[0]), call.ty) else {
        return call.booleans(|_| Ok(None));
    };
    let rows = rows_of(entry, items.columns.to_vec(), items.columns[0].len(), None)?;
    gather(call, &[&[rows]], |row, picks| {
        picks.extend(items.range(row).map(|at| (0, at)));
        Ok(Some(()))
    })
}

fn from_arrays(call: &Call, takes_nulls: bool) -> Output {
    let [keys, values] = [0, 1].map(|at| Items::of(&call.columns[at]));
    let is_valid = validity(&keys.columns[0]);
    let (_, nulls) = call.collect(|row| match keys.range(row) {
        all if all.len() != values.range(row).len() => Err("the arrays differ in length"),
        all if !takes_nulls && !all.clone().all(&is_valid) => {
            Err("a map that is kept or written cannot have the key NULL; use ARRAY_REMOVE or COALESCE")
        }
        _ => Ok(Some(())),
    })?;
    let side = |items: &Items| {
        gather(call, &[items.columns], |row, picks| {
            picks.extend(items.range(row).map(|at| (0, at)));
            Ok(Some(()))
        })
    };
    let (keys, values) = (side(&keys)?, side(&values)?);
    let lengths = keys.as_list::<i32>().offsets().lengths().collect();
    super::assemble(
        [keys, values].iter().map(|side| Arc::clone(side.as_list::<i32>().values())).collect(),
        lengths,
        nulls,
    )
}
