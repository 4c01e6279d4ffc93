//! Filters and projects batches.
//!
//! Equal subexpressions share a node, and a node runs when first asked for. Conditionals pass down a bitmap
//! of the rows that they select; kernels skip the others like nulls, so no branch gathers or scatters.

use std::collections::HashMap;
use std::sync::Arc;

use arrow_array::{Array, ArrayRef, BooleanArray, new_empty_array, new_null_array};
use arrow_buffer::{BooleanBuffer, NullBuffer};
use arrow_schema::DataType;
use arrow_select::filter::{FilterBuilder, FilterPredicate};
use flott_dataflow::batch::Timestamps;
use flott_dataflow::columnar::{ChangeBatch, Kinds};
use flott_schema::{Error, ErrorCode, Result};
use flott_types::{Type, ZoneId};

use crate::branches::merge;
use crate::columns::{
    Number, booleans, broadcast, covers, field, rows_with, to_nulls, valid_rows, with_nulls,
};
use crate::functions::{self, Depends, Function};
use crate::kernel::{Call, Fault, Prepared};
use crate::show::show_value;
use crate::user::{Opened, WATERMARK};
use crate::{Expr, ExprKind};

/// Evaluation recurses on the stack of a task.
const DEPTH_MAX: usize = 512;
/// Characters of an expression or a value in an error.
const SHOWN_CHARS_MAX: usize = 200;

/// A compiled filter and projection.
#[derive(Clone)]
pub struct Program {
    nodes: Arc<[Node]>,
    filter: Option<usize>,
    project: Vec<usize>,
    zone: ZoneId,
    names: Arc<[String]>,
    opened: Opened,
    blames_rows: bool,
    /// `None` unless its operator follows watermarks.
    watermark_ms: Option<i64>,
}

struct Node {
    expr: Expr,
    layout: DataType,
    inputs: Vec<usize>,
    function: Option<&'static Function>,
    prepared: Prepared,
    /// A column, or a field of one.
    is_path: bool,
    /// Something in it can fail or is costly. Other nodes run on all rows, and so only once.
    is_selective: bool,
}

#[derive(Default)]
struct Compiler {
    nodes: Vec<Node>,
    similar: HashMap<(String, Vec<usize>), Vec<usize>>,
}

impl Compiler {
    fn add(&mut self, expr: &Expr, depth: usize) -> Result<usize> {
        if depth > DEPTH_MAX {
            return Err(Error::user(format!(
                "an expression is nested more than {DEPTH_MAX} deep; simplify it"
            )));
        }
        let operands = match &expr.kind {
            // The list is prepared as a set, so a batch costs the same whatever its length.
            ExprKind::Call("IN", args) if args.iter().skip(1).all(|item| item.value().is_some()) => {
                args.get(..1).unwrap_or_default()
            }
            _ => expr.operands(),
        };
        let loose = loose_map(expr);
        let operands = loose.iter().chain(&operands[loose.iter().len()..]);
        let inputs = operands.map(|one| self.add(one, depth + 1)).collect::<Result<Vec<_>>>()?;
        let (function, user) = (expr.function(), expr.as_user_call().map(|(one, _)| one.definition()));
        let (label, is_path) = match &expr.kind {
            ExprKind::Call(name, _) if function.is_none() && user.is_none() && *name != WATERMARK => {
                return Err(functions::unknown(name, &[]));
            }
            ExprKind::Call(name, _) => (name.to_string(), false),
            ExprKind::Literal(_) => (expr.show(&[]), false),
            ExprKind::Column(at) | ExprKind::Field(_, at) => {
                (at.to_string(), inputs.iter().all(|id| self.nodes[*id].is_path))
            }
        };
        if function.is_none_or(|one| one.depends != Depends::Chance)
            && user.is_none_or(|one| one.is_deterministic)
        {
            let similar = self.similar.entry((label, inputs.clone())).or_default();
            if let Some(same) = similar.iter().find(|id| self.nodes[**id].expr == *expr) {
                return Ok(*same);
            }
            similar.push(self.nodes.len());
        }
        let is_selective = function
            .is_some_and(|one| one.is_costly || (one.can_fail)(expr.operands(), &expr.ty))
            || user.is_some()
            || inputs.iter().any(|id| self.nodes[*id].is_selective);
        let prepared = function.map_or(Ok(None), |one| (one.prepare)(expr.operands()))?;
        self.nodes.push(Node {
            expr: expr.clone(),
            layout: expr.ty.arrow(),
            inputs,
            function,
            prepared,
            is_path,
            is_selective,
        });
        Ok(self.nodes.len() - 1)
    }
}

/// The first operand of a call that only reads a map which is built for it, so that a key may be NULL.
fn loose_map(reader: &Expr) -> Option<Expr> {
    let (ExprKind::Call(name, _), map) = (&reader.kind, reader.operands().first()?) else { return None };
    let ExprKind::Call(constructor, args) = &map.kind else { return None };
    let kind = ExprKind::Call(functions::loose_constructor(name, constructor)?, args.clone());
    Some(Expr { kind, ty: map.ty.clone() })
}

impl Program {
    /// The projection sees only the rows for which the filter is true.
    pub fn new(filter: Option<&Expr>, project: &[Expr], zone: impl Into<ZoneId>) -> Result<Program> {
        let zone = zone.into();
        let mut compiler = Compiler::default();
        let filter = match filter {
            Some(filter) if !matches!(filter.ty, Type::Boolean | Type::Null) => {
                return Err(
                    ErrorCode::TypeMismatch.error(format!("a condition must be BOOLEAN, not {}", filter.ty))
                );
            }
            Some(filter) => Some(compiler.add(&filter.clone().cast(&Type::Boolean)?, 0)?),
            None => None,
        };
        let project = project.iter().map(|expr| compiler.add(expr, 0)).collect::<Result<_>>()?;
        let (nodes, names, opened) = (compiler.nodes.into(), Arc::default(), Opened::default());
        Ok(Program { nodes, filter, project, zone, names, opened, blames_rows: false, watermark_ms: None })
    }

    /// Sets what `CURRENT_WATERMARK` gives; `i64::MIN` is NULL. The watermark never goes back.
    pub fn advance_watermark(&mut self, watermark_ms: i64) {
        self.watermark_ms = self.watermark_ms.max(Some(watermark_ms));
    }

    /// Closes users' functions.
    pub fn close(&mut self) {
        self.opened = Opened::default();
    }

    /// Names the input's columns in errors.
    pub fn with_names(self, names: &[String]) -> Program {
        Program { names: names.into(), ..self }
    }

    /// Whether an error that a user's function raises is that of a row, so that the caller may try the other rows again.
    pub fn blaming_rows(self, blames_rows: bool) -> Program {
        Program { blames_rows, ..self }
    }

    /// Keeps the rows' kinds and timestamps. Columns and fields that are not read may be `NullArray`s.
    pub fn run(&self, batch: &ChangeBatch, now_ms: i64) -> Result<ChangeBatch> {
        let mut frame = Frame::new(self, batch, batch.len(), now_ms);
        let (mut kinds, mut timestamps) = (batch.kinds().clone(), batch.timestamps().clone());
        if let Some(filter) = self.filter {
            let kept = frame.true_rows(filter, &frame.all.clone())?;
            let rows = kept.count_set_bits();
            if rows < batch.len() {
                if let Kinds::Each(each) = &mut kinds {
                    *each = kept.set_indices().map(|row| each[row]).collect();
                }
                if let Timestamps::Each(each) = &mut timestamps {
                    *each = kept.set_indices().map(|row| each[row]).collect();
                }
                let predicate = FilterBuilder::new(&BooleanArray::new(kept.clone(), None)).optimize().build();
                let unfiltered = Some(Box::new(Unfiltered { frame, kept, predicate }));
                frame = Frame { unfiltered, ..Frame::new(self, batch, rows, now_ms) };
            }
        }
        let all = frame.all.clone();
        let column = |id: &usize| match all.is_empty() && !self.nodes[*id].is_path {
            true => Ok(new_empty_array(&self.nodes[*id].layout)),
            false => Ok(broadcast(&frame.value(*id, &all)?, all.len())?),
        };
        let columns = self.project.iter().map(column).collect::<Result<_>>()?;
        ChangeBatch::new(all.len(), columns)?.with_kinds(kinds)?.with_timestamps(timestamps)
    }
}

/// The values of the nodes for one set of rows.
struct Frame<'a> {
    program: &'a Program,
    batch: &'a ChangeBatch,
    now_ms: i64,
    all: BooleanBuffer,
    /// For each node, the rows that it was computed for and its column.
    known: Vec<Option<(BooleanBuffer, ArrayRef)>>,
    unfiltered: Option<Box<Unfiltered<'a>>>,
}

/// The filter's frame, from which the projection takes its leaves and what was already computed.
struct Unfiltered<'a> {
    frame: Frame<'a>,
    kept: BooleanBuffer,
    predicate: FilterPredicate,
}

impl Unfiltered<'_> {
    fn take(&mut self, id: usize) -> Result<ArrayRef> {
        let mut column = self.frame.value(id, &self.kept)?;
        if column.len() != self.kept.len() {
            return Ok(column);
        }
        // Filtering bits costs as much as filtering values, and often no null survives.
        if !column.data_type().is_nested()
            && column.nulls().is_some_and(|nulls| covers(nulls.inner(), &self.kept))
        {
            column = with_nulls(&column, None);
        }
        Ok(self.predicate.filter(&column)?)
    }
}

impl<'a> Frame<'a> {
    fn new(program: &'a Program, batch: &'a ChangeBatch, rows: usize, now_ms: i64) -> Self {
        let known = vec![None; program.nodes.len()];
        Frame { program, batch, now_ms, all: BooleanBuffer::new_set(rows), known, unfiltered: None }
    }

    fn find(&self, id: usize, selected: &BooleanBuffer) -> Option<&ArrayRef> {
        let (rows, column) = self.known[id].as_ref()?;
        (rows.ptr_eq(&self.all) || covers(rows, selected)).then_some(column)
    }

    /// A node's column, with any value in the rows that are not selected.
    fn value(&mut self, id: usize, selected: &BooleanBuffer) -> Result<ArrayRef> {
        let node = &self.program.nodes[id];
        if let Some(column) = self.find(id, selected) {
            return Ok(column.clone());
        }
        let (rows, column) = match &mut self.unfiltered {
            Some(before) if node.is_path || before.frame.find(id, &before.kept).is_some() => {
                (self.all.clone(), before.take(id)?)
            }
            _ => {
                let rows = if node.is_selective { selected } else { &self.all }.clone();
                let column = self.compute(id, &rows)?;
                (rows, column)
            }
        };
        self.known[id] = Some((rows, column.clone()));
        Ok(column)
    }

    /// Like [`Self::value`], in the layout that kernels rely on.
    fn operand(&mut self, id: usize, selected: &BooleanBuffer) -> Result<ArrayRef> {
        let (column, node) = (self.value(id, selected)?, &self.program.nodes[id]);
        match column.data_type() {
            DataType::Null => Ok(new_null_array(&node.layout, 1)),
            found if *found == node.layout || found.is_nested() && node.layout.is_nested() => Ok(column),
            _ => Err(self.mismatch(node)),
        }
    }

    fn mismatch(&self, node: &Node) -> Error {
        Error::internal(format!(
            "a batch has no {} of type {}",
            node.expr.show(&self.program.names),
            node.expr.ty
        ))
    }

    fn compute(&mut self, id: usize, selected: &BooleanBuffer) -> Result<ArrayRef> {
        let node = &self.program.nodes[id];
        match &node.expr.kind {
            ExprKind::Column(at) => self.batch.columns().get(*at).cloned().ok_or_else(|| self.mismatch(node)),
            ExprKind::Literal(value) => Ok(value.array().clone()),
            ExprKind::Field(_, at) => {
                field(&self.value(node.inputs[0], selected)?, *at).ok_or_else(|| self.mismatch(node))
            }
            ExprKind::Call("AND", _) => self.connect(node, false, selected),
            ExprKind::Call("OR", _) => self.connect(node, true, selected),
            ExprKind::Call("CASE", _) => self.case(node, selected),
            ExprKind::Call("COALESCE", _) => self.coalesce(node, selected),
            ExprKind::Call(WATERMARK, _) => match self.program.watermark_ms {
                Some(i64::MIN) => Ok(new_null_array(&node.layout, 1)),
                Some(watermark_ms) => Ok(i64::build(&node.expr.ty, vec![watermark_ms], None)),
                None => Err(ErrorCode::Unsupported
                    .error("CURRENT_WATERMARK is not supported in this place")
                    .about("CURRENT_WATERMARK")
                    .with_remedy("compute it in an inner SELECT over inserts")),
            },
            ExprKind::Call(..) => {
                let mut columns = Vec::with_capacity(node.inputs.len());
                for id in &node.inputs {
                    columns.push(self.operand(*id, selected)?);
                }
                match node.expr.as_user_call() {
                    Some((function, operands)) => self.program.opened.call(
                        (id, function, operands),
                        &columns[1..],
                        selected,
                        self.program.blames_rows,
                    ),
                    None => self.call(node, &columns, selected),
                }
            }
        }
    }

    /// The selected rows for which a condition is true.
    fn true_rows(&mut self, id: usize, selected: &BooleanBuffer) -> Result<BooleanBuffer> {
        let node = &self.program.nodes[id];
        match node.expr.kind {
            _ if !selected.has_true() => Ok(selected.clone()),
            ExprKind::Call("AND", _) => {
                node.inputs.iter().try_fold(selected.clone(), |rows, id| self.true_rows(*id, &rows))
            }
            _ => Ok(selected & &rows_with(true, &self.operand(id, selected)?, selected.len())),
        }
    }

    /// AND or OR: an operand with the decisive value settles its row.
    fn connect(&mut self, node: &Node, decisive: bool, selected: &BooleanBuffer) -> Result<ArrayRef> {
        let (mut open, mut valid) = (selected.clone(), self.all.clone());
        for id in &node.inputs {
            if !open.has_true() {
                break;
            }
            let column = self.operand(*id, &open)?;
            open = &open & &!&rows_with(decisive, &column, open.len());
            if column.null_count() > 0 {
                valid = &valid & &valid_rows(&column, open.len());
            }
        }
        let settled = !&open;
        let nulls = to_nulls(&valid | &settled);
        Ok(booleans(if decisive { settled } else { open }, nulls))
    }

    fn case(&mut self, node: &Node, selected: &BooleanBuffer) -> Result<ArrayRef> {
        let (mut open, mut branches) = (selected.clone(), Vec::new());
        for branch in node.inputs.chunks(2) {
            let taken = if branch.len() == 2 { self.true_rows(branch[0], &open)? } else { open.clone() };
            if taken.has_true() {
                let column = self.operand(branch[branch.len() - 1], &taken)?;
                open = &open ^ &taken;
                branches.push((taken, column));
            }
        }
        Ok(merge(&node.expr.ty, open.len(), branches)?)
    }

    fn coalesce(&mut self, node: &Node, selected: &BooleanBuffer) -> Result<ArrayRef> {
        let (mut open, mut branches) = (selected.clone(), Vec::new());
        for (at, id) in node.inputs.iter().enumerate() {
            if !open.has_true() {
                break;
            }
            let column = self.operand(*id, &open)?;
            let taken = if at + 1 < node.inputs.len() {
                &open & &valid_rows(&column, open.len())
            } else {
                open.clone()
            };
            open = &open ^ &taken;
            branches.push((taken, column));
        }
        Ok(merge(&node.expr.ty, open.len(), branches)?)
    }

    fn call(&self, node: &Node, columns: &[ArrayRef], selected: &BooleanBuffer) -> Result<ArrayRef> {
        let Some(function @ Function { kernel: Some(kernel), .. }) = node.function else {
            return Err(Error::internal(format!("{} was not built by Expr::call", node.expr.show(&[]))));
        };
        let is_scalar = function.depends != Depends::Chance && columns.iter().all(|column| column.len() == 1);
        let mut nulls =
            if is_scalar || selected.ptr_eq(&self.all) { None } else { to_nulls(selected.clone()) };
        for column in columns.iter().take(function.strict_args) {
            match column.logical_null_count() {
                0 => {}
                all if all == column.len() => return Ok(new_null_array(&node.layout, 1)),
                _ => nulls = NullBuffer::union(nulls.as_ref(), column.nulls()),
            }
        }
        let call = Call {
            args: node.expr.operands(),
            columns,
            ty: &node.expr.ty,
            rows: if is_scalar { 1 } else { selected.len() },
            nulls,
            prepared: &node.prepared,
            zone: self.program.zone,
            now_ms: self.now_ms,
            is_lenient: false,
            is_costly: function.is_costly,
        };
        kernel(&call).map_err(|fault| self.explain(node, &call, fault))
    }

    fn explain(&self, node: &Node, call: &Call, fault: Fault) -> Error {
        let shorten = |text: String| match text.char_indices().nth(SHOWN_CHARS_MAX) {
            Some((end, _)) => format!("{}...", &text[..end]),
            None => text,
        };
        let show = |expr: &Expr| shorten(expr.show(&self.program.names));
        // The planner wrote this check, so only its message means anything to the user.
        if matches!(node.expr.kind, ExprKind::Call("$REQUIRE", _)) {
            return ErrorCode::InvalidValue.error(fault.reason.to_string()).about(show(&node.expr));
        }
        let mut message = format!("cannot compute {}", show(&node.expr));
        let mut joint = " for";
        for (at, arg) in call.args.iter().enumerate() {
            if let Some(row) = fault.row
                && !matches!(arg.kind, ExprKind::Literal(_))
            {
                let value = shorten(show_value(&call.columns[at], &arg.ty, row & call.mask(at), call.zone));
                message += &format!("{joint} {} = {value}", show(arg));
                joint = ",";
            }
        }
        ErrorCode::InvalidValue.error(format!("{message}: {}", fault.reason)).about(show(&node.expr))
    }
}
