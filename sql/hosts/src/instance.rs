//! A function that is open in a child.

use std::sync::Arc;

use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BinaryArray, BooleanArray, Int32Array};
use arrow_buffer::BooleanBuffer;
use flott_schema::sync::lock;
use flott_schema::{Error, Result};
use flott_types::Type;
use flott_udf::processor::Processor;
use flott_udf::{Aggregator, Code, Definition, Evaluator, Language};

use crate::hosts::{Hosts, Shared};
use crate::stage::Stage;
use crate::wire::{Batch, request};

pub struct Remote(pub Arc<Hosts>);

impl Code for Remote {
    fn processor(&self, definition: &Arc<Definition>) -> Result<Box<dyn Processor>> {
        Ok(Box::new(Stage::open(&self.0, definition)?))
    }

    fn evaluator(&self, definition: &Arc<Definition>) -> Result<Box<dyn Evaluator>> {
        Ok(Box::new(Instance::open(&self.0, definition)?))
    }

    fn aggregator(&self, definition: &Arc<Definition>) -> Result<Box<dyn Aggregator>> {
        Ok(Box::new(Instance::open(&self.0, definition)?))
    }
}

struct Instance {
    child: Shared,
    id: String,
    definition: Arc<Definition>,
}

fn bytes(values: &[impl AsRef<[u8]>]) -> ArrayRef {
    Arc::new(BinaryArray::from_iter_values(values))
}

impl Instance {
    fn open(hosts: &Hosts, definition: &Arc<Definition>) -> Result<Instance> {
        let types = [&definition.result].into_iter().chain(&definition.parameters);
        let words = hosts.about("open", definition.language, &definition.class, types)?;
        let child = hosts.child(definition.language)?;
        let id = lock(&child).prepare(&words)?[1..].concat();
        Ok(Instance { child, id, definition: definition.clone() })
    }

    fn ask(&self, verb: &str, batches: &[Batch], result: &Type) -> Result<ArrayRef> {
        let request = request(&[verb, &self.id], batches)?;
        lock(&self.child).call(request)?.column(result)
    }

    /// Sends only the accumulators that `groups` names. The second batch starts with each row's place among them.
    fn change(
        &self,
        verb: &str,
        accumulators: &mut [Vec<u8>],
        groups: &[u32],
        types: &[Type],
        columns: &[ArrayRef],
    ) -> Result<()> {
        let mut touched = groups.to_vec();
        touched.sort_unstable();
        touched.dedup();
        let before = bytes(&Vec::from_iter(touched.iter().map(|group| &accumulators[*group as usize])));
        let places = groups.iter().map(|group| touched.partition_point(|other| other < group) as i32);
        let places: ArrayRef = Arc::new(Int32Array::from_iter_values(places));
        let (types, columns) = ([&[Type::Int], types].concat(), [&[places], columns].concat());
        let after = self.ask(
            verb,
            &[(&[Type::Bytes], &[before], touched.len()), (&types, &columns, groups.len())],
            &Type::Bytes,
        )?;
        if after.len() != touched.len() {
            return Err(Error::internal("its process lost accumulators"));
        }
        for (group, value) in touched.iter().zip(after.as_binary_view()) {
            value.unwrap_or_default().clone_into(&mut accumulators[*group as usize]);
        }
        Ok(())
    }
}

impl Evaluator for Instance {
    fn call(&mut self, arguments: &[ArrayRef], rows: usize) -> Result<ArrayRef> {
        self.ask("call", &[(&self.definition.parameters, arguments, rows)], &self.definition.result)
    }

    fn note_literals(&mut self, positions: &[usize]) -> Result<()> {
        if positions.is_empty() || self.definition.language != Language::Python {
            return Ok(());
        }
        let positions = Vec::from_iter(positions.iter().map(usize::to_string));
        let words =
            Vec::from_iter(["literals", &self.id].into_iter().chain(positions.iter().map(String::as_str)));
        lock(&self.child).call(request(&words, &[])?).map(drop)
    }
}

impl Aggregator for Instance {
    fn update(
        &mut self,
        accumulators: &mut [Vec<u8>],
        groups: &[u32],
        arguments: &[ArrayRef],
        retracts: Option<&BooleanBuffer>,
    ) -> Result<()> {
        let retracts = retracts.cloned().unwrap_or_else(|| BooleanBuffer::new_unset(groups.len()));
        let retracts: ArrayRef = Arc::new(BooleanArray::new(retracts, None));
        let types = [&[Type::Boolean], &self.definition.parameters[..]].concat();
        self.change("update", accumulators, groups, &types, &[&[retracts], arguments].concat())
    }

    fn merge(&mut self, accumulators: &mut [Vec<u8>], groups: &[u32], others: &[&[u8]]) -> Result<()> {
        self.change("merge", accumulators, groups, &[Type::Bytes], &[bytes(others)])
    }

    fn results(&mut self, accumulators: &[&[u8]]) -> Result<ArrayRef> {
        self.ask(
            "results",
            &[(&[Type::Bytes], &[bytes(accumulators)], accumulators.len())],
            &self.definition.result,
        )
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let mut child = lock(&self.child);
        if !child.has_failed()
            && let Err(error) = request(&["close", &self.id], &[]).and_then(|request| child.call(request))
        {
            tracing::warn!("function '{}' failed to close: {error}", self.definition.name);
        }
    }
}
