//! Rows, arrays and maps.

pub(super) mod sets;

use std::ops::Range;
use std::sync::Arc;

use arrow_array::builder::{ArrayBuilder, StringViewBuilder};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, ListArray, MapArray, StructArray, UInt32Array};
use arrow_buffer::{NullBuffer, OffsetBuffer};
use arrow_ord::ord::{DynComparator, make_comparator};
use arrow_schema::{ArrowError, DataType, Field};
use arrow_select::interleave::interleave;
use flott_schema::Error;
use flott_types::{Column, Type};

use super::json::document::sort_positions;
use super::{Function, form, function};
use crate::bind::forms;
use crate::columns::broadcast;
use crate::kernel::{Call, Cell, Output};
use crate::typing::has_map;
use crate::typing::{coerce, unify};
use crate::views::{COLUMN_BYTES_MAX, COLUMN_TOO_LARGE, check_length};
use crate::{Expr, common_type};

/// From so many items and rows, a constant collection is sorted before it is searched.
const SORTED_MIN: usize = 24;

pub(super) const ITEMS_MAX: usize = 1 << 26;
pub(super) const TOO_MANY_ITEMS: &str =
    "the results of one batch exceed 2^26 items (lower 'table.exec.batch-size')";

/// Arrow's maps cannot have the key NULL. Such a map is a list of rows with this name, and only passes to its reader.
const LOOSE_ENTRIES: &str = "$entries";

/// For a map that is built only to be read: its constructor that takes the key NULL.
pub(crate) fn loose_constructor(reader: &str, constructor: &str) -> Option<&'static str> {
    let reads = ["CARDINALITY", "$ITEM", "MAP_KEYS", "MAP_VALUES", "MAP_ENTRIES"].contains(&reader);
    ["$MAP", "$MAP_FROM_ARRAYS"].into_iter().find(|loose| reads && loose[1..] == *constructor)
}

pub(super) const FUNCTIONS: &[Function] = &[
    function("ROW", "ANY...", |call| {
        let fields =
            call.columns.iter().map(|column| broadcast(column, call.rows)).collect::<Result<_, _>>()?;
        rows_of(call.ty, fields, call.rows, None)
    })
    .rule(|args| {
        Some(Type::Row(
            args.iter()
                .enumerate()
                .map(|(at, arg)| Column::new(format!("EXPR${at}"), arg.ty.clone()))
                .collect(),
        ))
    })
    .strict_args(0),
    form("OBJECT_OF", "STRING, STRING, ANY... -> SAME").rewrite(|args| forms::object_of(args).map(Some)),
    form("OBJECT_UPDATE", "ANY, STRING, ANY... -> SAME").rewrite(|args| forms::object_update(args).map(Some)),
    function("ARRAY", "T...", array).rule(|args| Some(Type::Array(unify(args)?.into()))).strict_args(0),
    function("$MAP", "K, V, ANY?...", |call| map(call, true)).rule(map_type).strict_args(0),
    function("MAP", "K, V, ANY?...", |call| map(call, false))
        .rule(map_type)
        .strict_args(0)
        .fails_if(|args, _| args.iter().step_by(2).any(|key| key.value().is_none())),
    function("$ITEM", "ARRAY, INTEGER | MAP, K", item).rule(item_type).prepare(|args| {
        match (&args[0].ty, args[1].as_i64()) {
            (Type::Array(_), Some(index @ ..=0)) => {
                Err(Error::user(format!("an array has no item {index}; the first one is [1]")))
            }
            _ => Ok(None),
        }
    }),
    function("ELEMENT", "ARRAY", |call| {
        pick(
            call,
            |_, mut items| {
                if items.len() > 1 { Err("the array has more than one item") } else { Ok(items.next()) }
            },
        )
    })
    .rule(item_type)
    .fallible(),
    function("CARDINALITY", "ARRAY -> INT | MAP -> INT", |call| {
        let items = Items::of(&call.columns[0]);
        call.numbers(|row| Ok(Some(items.range(row).len() as i64)))
    }),
    function("ARRAY_CONTAINS", "ARRAY, T", |call| {
        let find = finder(call)?;
        call.booleans(|row| Ok(Some(find(row).is_some())))
    })
    .rule(|args| unify_sought(args).map(|()| Type::Boolean))
    .strict_args(1),
    function("ARRAY_POSITION", "ARRAY, T", |call| {
        let find = finder(call)?;
        call.numbers(|row| Ok(Some(find(row).map_or(0, |at| at as i64 + 1))))
    })
    .rule(|args| unify_sought(args).map(|()| Type::Int)),
    function("ARRAY_DISTINCT", "ARRAY", distinct).rule(|args| Some(args[0].ty.clone())),
    function("ARRAY_REVERSE", "ARRAY -> SAME", |call| select(call, 0, |_, items| items.rev())),
    function("ARRAY_SLICE", "ARRAY, INTEGER, INTEGER? -> SAME", slice),
    function("ARRAY_CONCAT", "ARRAY...", concat).rule(|args| unify(args)),
    function("ARRAY_JOIN", "ARRAY<STRING>, STRING, STRING? -> STRING", join).fallible(),
    function("MAP_KEYS", "MAP", |call| select(call, 0, |_, items| items))
        .rule(|args| if let Type::Map(key, _) = &args[0].ty { Some(Type::Array(key.clone())) } else { None }),
    function("MAP_VALUES", "MAP", |call| select(call, 1, |_, items| items)).rule(|args| {
        if let Type::Map(_, value) = &args[0].ty { Some(Type::Array(value.clone())) } else { None }
    }),
    function("SPLIT", "STRING, STRING -> ARRAY<STRING>", split).costly(),
];

/// The inside of a column of arrays or maps.
pub(super) struct Items<'a> {
    offsets: &'a [i32],
    /// The items, or the keys and the values.
    pub columns: &'a [ArrayRef],
}

impl<'a> Items<'a> {
    pub fn of(column: &'a ArrayRef) -> Self {
        if let Some(map) = column.as_map_opt() {
            return Items { offsets: map.value_offsets(), columns: map.entries().columns() };
        }
        let list = column.as_list::<i32>();
        let columns = match list.data_type() {
            DataType::List(item) if item.name() == LOOSE_ENTRIES => list.values().as_struct().columns(),
            _ => std::slice::from_ref(list.values()),
        };
        Items { offsets: list.value_offsets(), columns }
    }

    pub fn range(&self, row: usize) -> Range<usize> {
        let row = row.min(self.offsets.len() - 2);
        self.offsets[row] as usize..self.offsets[row + 1] as usize
    }
}

fn map_type(args: &mut [Expr]) -> Option<Type> {
    let key =
        unify(args.iter_mut().step_by(2)).filter(|key| args.len().is_multiple_of(2) && !has_map(key))?;
    Some(Type::Map(key.into(), unify(args.iter_mut().skip(1).step_by(2))?.into()))
}

fn item_type(args: &mut [Expr]) -> Option<Type> {
    match args[0].ty.clone() {
        Type::Array(item) => Some(*item),
        Type::Map(_, value) => unify_sought(args).map(|()| *value),
        _ => None,
    }
}

/// Gives one type to the second argument and to the items or keys of the first.
fn unify_sought(args: &mut [Expr]) -> Option<()> {
    let mut ty = args[0].ty.clone();
    let (Type::Array(item) | Type::Map(item, _)) = &mut ty else { return None };
    **item = common_type(item, &args[1].ty)?;
    coerce(&mut args[1], item)?;
    coerce(&mut args[0], &ty)
}

/// Takes the layout from the column, whose unread fields may be `NullArray`s.
fn field_of(name: &str, column: &dyn Array, is_nullable: bool) -> Arc<Field> {
    Arc::new(Field::new(name, column.data_type().clone(), is_nullable))
}

pub(super) fn rows_of(ty: &Type, columns: Vec<ArrayRef>, rows: usize, nulls: Option<NullBuffer>) -> Output {
    let names = if let Type::Row(fields) = ty { &fields[..] } else { &[] };
    let fields =
        names.iter().zip(&columns).map(|(field, column)| field_of(&field.name, column, true)).collect();
    Ok(Arc::new(StructArray::try_new_with_length(fields, columns, nulls, rows)?))
}

/// Rows of one field, which are null where it is.
pub(super) fn wrap(call: &Call, field: ArrayRef) -> Output {
    let (rows, nulls) = (field.len(), field.logical_nulls());
    rows_of(call.ty, vec![field], rows, nulls)
}

/// The strings in a column of arrays or maps.
#[derive(Default)]
pub(super) struct Strings {
    pub builder: StringViewBuilder,
    bytes: usize,
}

impl Strings {
    pub fn push(&mut self, text: Option<&str>) -> Result<(), &'static str> {
        self.bytes += text.map_or(0, str::len);
        if self.bytes > COLUMN_BYTES_MAX {
            return Err(COLUMN_TOO_LARGE);
        }
        self.builder.append_option(text);
        if self.builder.len() > ITEMS_MAX { Err(TOO_MANY_ITEMS) } else { Ok(()) }
    }
}

/// Arrays of strings. `each` appends nothing for a row that is null.
pub(super) fn string_lists(call: &Call, each: &mut dyn FnMut(usize, &mut Strings) -> Cell<()>) -> Output {
    let mut items = Strings::default();
    let (lengths, nulls) = call.collect(|row| {
        let start = items.builder.len();
        Ok(each(row, &mut items)?.map(|()| items.builder.len() - start))
    })?;
    assemble(vec![Arc::new(items.builder.finish())], lengths, nulls)
}

/// Arrays from one column, or maps from two.
pub(super) fn assemble(columns: Vec<ArrayRef>, lengths: Vec<usize>, nulls: Option<NullBuffer>) -> Output {
    let offsets = OffsetBuffer::from_lengths(lengths);
    if let [items] = &columns[..] {
        return Ok(Arc::new(ListArray::try_new(
            field_of("item", items, true),
            offsets,
            items.clone(),
            nulls,
        )?));
    }
    let is_loose = columns[0].logical_null_count() > 0;
    let fields = [field_of("key", &columns[0], is_loose), field_of("value", &columns[1], true)];
    let entries = StructArray::try_new(fields.into(), columns, None)?;
    if is_loose {
        let item = field_of(LOOSE_ENTRIES, &entries, false);
        return Ok(Arc::new(ListArray::try_new(item, offsets, Arc::new(entries), nulls)?));
    }
    Ok(Arc::new(MapArray::try_new(field_of("entries", &entries, false), offsets, entries, nulls, false)?))
}

/// Builds arrays from one list of sources, or maps from two. `each` appends the source and position of each
/// item, and nothing for a row that is null or fails.
pub(super) fn gather(
    call: &Call,
    sources: &[&[ArrayRef]],
    mut each: impl FnMut(usize, &mut Vec<(usize, usize)>) -> Cell<()>,
) -> Output {
    let mut picks = Vec::new();
    let (lengths, nulls) = call.collect(|row| match picks.len() {
        ITEMS_MAX.. => Err(TOO_MANY_ITEMS),
        start => Ok(each(row, &mut picks)?.map(|()| picks.len() - start)),
    })?;
    let column =
        |sources: &&[ArrayRef]| interleave(&sources.iter().map(|one| &**one).collect::<Vec<_>>(), &picks);
    assemble(sources.iter().map(column).collect::<Result<_, _>>()?, lengths, nulls)
}

/// Arrays of some of the first argument's items.
fn select<I: Iterator<Item = usize>>(
    call: &Call,
    column: usize,
    each: impl Fn(usize, Range<usize>) -> I,
) -> Output {
    let items = Items::of(&call.columns[0]);
    gather(call, &[&items.columns[column..=column]], |row, picks| {
        picks.extend(each(row, items.range(row)).map(|at| (0, at)));
        Ok(Some(()))
    })
}

/// One of the first argument's items, or of its values if it is a map.
fn pick(call: &Call, each: impl Fn(usize, Range<usize>) -> Cell<usize>) -> Output {
    let items = Items::of(&call.columns[0]);
    let (picks, nulls) = call.collect(|row| Ok(each(row, items.range(row))?.map(|at| at as u32)))?;
    match &items.columns[items.columns.len() - 1] {
        values if values.is_empty() => Ok(arrow_array::new_null_array(values.data_type(), 1)),
        values => Ok(arrow_select::take::take(values, &UInt32Array::new(picks.into(), nulls), None)?),
    }
}

fn order(left: &ArrayRef, right: &ArrayRef) -> Result<DynComparator, ArrowError> {
    make_comparator(&with_sorted_maps(left)?, &with_sorted_maps(right)?, Default::default())
}

/// The same values at the same positions, so that equal maps at any depth are equal entry by entry.
fn with_sorted_maps(column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    if !column.data_type().is_nested() {
        return Ok(column.clone());
    }
    let data = column.to_data();
    let sorted = |child: &_| with_sorted_maps(&arrow_array::make_array(Clone::clone(child)));
    let mut children = data.child_data().iter().map(sorted).collect::<Result<Vec<_>, _>>()?;
    if let Some(map) = column.as_map_opt() {
        let (order, mut positions) =
            (order(map.keys(), map.keys())?, Vec::from_iter(0..map.keys().len() as u32));
        for ends in map.value_offsets().windows(2) {
            positions[ends[0] as usize..ends[1] as usize].sort_by(|a, b| order(*a as usize, *b as usize));
        }
        children[0] = arrow_select::take::take(&children[0], &UInt32Array::from(positions), None)?;
    }
    let children = Vec::from_iter(children.iter().map(|child| child.to_data()));
    let is_same = children.iter().zip(data.child_data()).all(|(new, old)| new.ptr_eq(old));
    Ok(if is_same {
        column.clone()
    } else {
        arrow_array::make_array(data.into_builder().child_data(children).build()?)
    })
}

fn finder<'a>(call: &Call<'a>) -> Result<impl Fn(usize) -> Option<usize> + use<'a>, ArrowError> {
    let (items, mask) = (Items::of(&call.columns[0]), call.mask(1));
    let mut sorted = Vec::new();
    if call.columns[0].len() == 1 && items.range(0).len().min(call.rows) >= SORTED_MIN {
        let order = order(&items.columns[0], &items.columns[0])?;
        sorted.extend(items.range(0).map(|at| at as u32));
        sort_positions(&mut sorted, &|a, b| order(a as usize, b as usize).then(a.cmp(&b)));
    }
    let order = order(&items.columns[0], &call.columns[1])?;
    Ok(move |row| {
        if sorted.is_empty() {
            return items.range(row).position(|at| order(at, row & mask).is_eq());
        }
        let at = *sorted.get(sorted.partition_point(|at| order(*at as usize, row & mask).is_lt()))? as usize;
        order(at, row & mask).is_eq().then(|| at - items.range(0).start)
    })
}

fn array(call: &Call) -> Output {
    let masks: Vec<usize> = (0..call.args.len()).map(|at| call.mask(at)).collect();
    gather(call, &[call.columns], |row, picks| {
        picks.extend(masks.iter().map(|mask| row & mask).enumerate());
        Ok(Some(()))
    })
}

/// The last of equal keys wins.
fn map(call: &Call, takes_nulls: bool) -> Output {
    let side = |first| {
        call.columns
            .iter()
            .skip(first)
            .step_by(2)
            .map(|one| broadcast(one, call.rows))
            .collect::<Result<Vec<_>, _>>()
    };
    let (keys, values) = (side(0)?, side(1)?);
    let all = arrow_select::concat::concat(&keys.iter().map(|one| &**one).collect::<Vec<_>>())?;
    let (order, nulls) = (order(&all, &all)?, all.logical_nulls().filter(|_| !takes_nulls));
    gather(call, &[&keys, &values], |row, picks| {
        let (start, place) = (picks.len(), |key: usize| key * call.rows + row);
        for key in 0..keys.len() {
            if nulls.as_ref().is_some_and(|nulls| nulls.is_null(place(key))) {
                return Err("a map that is kept or written cannot have the key NULL; use COALESCE");
            }
            match picks[start..].iter_mut().find(|pick| order(place(pick.0), place(key)).is_eq()) {
                Some(earlier) => earlier.0 = key,
                None => picks.push((key, row)),
            }
        }
        Ok(Some(()))
    })
}

fn item(call: &Call) -> Output {
    if matches!(call.args[0].ty, Type::Map(..)) {
        let find = finder(call)?;
        return pick(call, |row, items| Ok(find(row).map(|at| items.start + at)));
    }
    let index = call.number::<i64>(1);
    pick(call, |row, mut items| Ok(items.nth(index(row).wrapping_sub(1) as usize)))
}

fn distinct(call: &Call) -> Output {
    let items = Items::of(&call.columns[0]);
    let (order, mut kept) = (order(&items.columns[0], &items.columns[0])?, Vec::new());
    gather(call, &[items.columns], |row, picks| {
        kept.extend(items.range(row));
        kept.sort_unstable_by(|a, b| order(*a, *b).then(a.cmp(b)));
        kept.dedup_by(|a, b| order(*a, *b).is_eq());
        kept.sort_unstable();
        picks.extend(kept.drain(..).map(|at| (0, at)));
        Ok(Some(()))
    })
}

fn slice(call: &Call) -> Output {
    let (first, last) = (call.number::<i64>(1), call.integer_or(2, i64::MAX));
    select(call, 0, |row, items| {
        let [first, last] =
            [first(row), last(row)].map(|at| if at < 0 { at + items.len() as i64 + 1 } else { at });
        items.take(if last < 0 { 0 } else { last.max(1) as usize }).skip(first.max(1) as usize - 1)
    })
}

fn concat(call: &Call) -> Output {
    let arrays: Vec<Items> = call.columns.iter().map(Items::of).collect();
    let sources: Vec<ArrayRef> = arrays.iter().map(|items| items.columns[0].clone()).collect();
    gather(call, &[&sources], |row, picks| {
        for (source, items) in arrays.iter().enumerate() {
            picks.extend(items.range(row).map(|at| (source, at)));
        }
        Ok(Some(()))
    })
}

fn join(call: &Call) -> Output {
    let (items, separator, for_null) = (Items::of(&call.columns[0]), call.text(1), call.text_or(2, ""));
    let texts = items.columns[0].as_string_view();
    call.texts(|row, out| {
        let start = out.len();
        for (count, at) in
            items.range(row).filter(|at| call.args.len() > 2 || texts.is_valid(*at)).enumerate()
        {
            out.push_str(if count > 0 { separator(row) } else { "" });
            out.push_str(if texts.is_valid(at) { texts.value(at) } else { for_null(row) });
            check_length(out.len() - start)?;
        }
        Ok(Some(()))
    })
}

fn split(call: &Call) -> Output {
    let (text, separator, mut items, mut count) = (call.text(0), call.text(1), StringViewBuilder::new(), 0);
    let (lengths, nulls) = call.collect(|row| {
        let (start, text, separator) = (count, text(row), separator(row));
        for part in
            text.split(separator).filter(|part| !part.is_empty() || !separator.is_empty() && !text.is_empty())
        {
            items.append_value(part);
            count += 1;
        }
        if count > ITEMS_MAX { Err(TOO_MANY_ITEMS) } else { Ok(Some(count - start)) }
    })?;
    assemble(vec![Arc::new(items.finish())], lengths, nulls)
}
