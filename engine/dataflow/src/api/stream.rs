//! A stream of records.

use std::marker::PhantomData;
use std::sync::Arc;

use derive_where::derive_where;
use flott_schema::graph::Partitioning;
use flott_schema::{Error, Result};

use super::env::StreamEnv;
use super::settings::operator_settings;
use crate::batch::Record;
use crate::context::OperatorContext;
use crate::exchange::{CustomOutput, OutputFactory, PlainOutput};
use crate::function::{Function, Prototype};
use crate::operator::{Collector, Operator, OutputTag};
use crate::operators::basic::{Filter, FlatMap, Map, TryMap};
use crate::operators::factory::{OperatorFactory, SinkFactory, SourceFactory};
use crate::operators::global_commits::{GlobalCommitterFactory, Prepared};
use crate::operators::process::{Process, ProcessFunction};
use crate::operators::watermarks::AssignWatermarks;
use crate::program::{Chaining, Node, NodeFactory, Port, Upstream};
use crate::sink::Sink;
use crate::source::Source;
use crate::time::WatermarkStrategy;

/// Records of type `T`. Reading a stream twice is fine: every reader gets all records.
#[derive_where(Clone)]
pub struct DataStream<T> {
    env: StreamEnv,
    upstreams: Vec<Upstream>,
    record: PhantomData<fn() -> T>,
}

impl<T: Record> DataStream<T> {
    operator_settings!();

    /// The main output of `node`.
    pub fn of(env: StreamEnv, node: usize) -> Self {
        Self::of_port(env, node, Port::Main)
    }

    /// What some nodes send to the side output of dead letters, or `None` if none of them can.
    #[doc(hidden)]
    pub fn of_dead_letters(env: &StreamEnv, nodes: impl Iterator<Item = usize>) -> Option<Self> {
        let nodes = nodes.filter(|node| env.sends_dead_letters(*node));
        let mut sides =
            nodes.map(|node| Self::of_port(env.clone(), node, Port::side::<T>(crate::dead_letters::TAG)));
        let mut all = sides.next()?;
        all.upstreams.extend(sides.flat_map(|side| side.upstreams));
        Some(all)
    }

    fn of_port(env: StreamEnv, node: usize, port: Port) -> Self {
        let output = Arc::new(PlainOutput::<T>::new(Partitioning::Rebalance));
        let upstream = Upstream { node, port, partitioning: None, output, logical_input: 0 };
        DataStream { env, upstreams: vec![upstream], record: PhantomData }
    }

    /// The environment of the program.
    pub fn env(&self) -> &StreamEnv {
        &self.env
    }

    /// The stream's producers, to use as inputs of a downstream node ([`StreamEnv::add_node`]).
    pub fn upstreams(&self) -> &[Upstream] {
        &self.upstreams
    }

    pub(super) fn set(self, setting: &str, change: impl FnMut(&mut Node)) -> Self {
        match self.upstreams.as_slice() {
            [upstream] if matches!(upstream.port, Port::Main) => self.env.with_node(upstream.node, change),
            _ => self.env.add_error(
                Error::graph(format!(
                    "{setting}() is called on a union or side output, which is not an operator"
                ))
                .with_remedy("call it on the operator before"),
            ),
        }
        self
    }

    /// The operator runs in one task, whatever the job's parallelism.
    pub(crate) fn force_single(self) -> Self {
        self.set("force_single", |node| node.force_single = true)
    }

    /// Adds an operator downstream of this stream.
    pub(crate) fn add<O: Record>(&self, name: &str, factory: impl NodeFactory + 'static) -> DataStream<O> {
        let node = self.env.add_node(name, self.upstreams.clone(), Arc::new(factory));
        DataStream::of(self.env.clone(), node)
    }

    /// Adds a one-input operator made by `make` in each task.
    pub fn transform<O, Op>(
        &self,
        name: &str,
        make: impl Fn(&OperatorContext) -> Result<Op> + Send + Sync + 'static,
    ) -> DataStream<O>
    where
        O: Record,
        Op: Operator<In = T, Out = O> + 'static,
    {
        self.add(name, OperatorFactory::new(make))
    }

    /// Maps each record to one record.
    pub fn map<O: Record>(&self, f: impl FnMut(T) -> O + Function) -> DataStream<O> {
        let f = Prototype::new(f);
        self.transform("Map", move |_| Ok(Map::new(f.get())))
    }

    /// Like [`Self::map`]; an error fails the job.
    pub fn try_map<O: Record>(&self, f: impl FnMut(T) -> Result<O> + Function) -> DataStream<O> {
        let f = Prototype::new(f);
        self.transform("Map", move |_| Ok(TryMap::new(f.get())))
    }

    /// Keeps the records for which `f` returns true.
    pub fn filter(&self, f: impl FnMut(&T) -> bool + Function) -> DataStream<T> {
        let f = Prototype::new(f);
        self.transform("Filter", move |_| Ok(Filter::new(f.get())))
    }

    /// Maps each record to any number of records: `|record, out| out.collect(..)`.
    pub fn flat_map<O: Record>(&self, f: impl FnMut(T, &mut Collector<O>) + Function) -> DataStream<O> {
        let f = Prototype::new(f);
        self.transform("Flat Map", move |_| Ok(FlatMap::new(f.get())))
    }

    /// Emits any number of records per input record, with side outputs.
    pub fn process<O: Record>(&self, function: impl ProcessFunction<T, O>) -> DataStream<O> {
        let function = Prototype::new(function);
        self.transform("Process", move |ctx| Ok(Process::new(function.get(), ctx)))
    }

    /// Assigns timestamps to records and generates watermarks.
    pub fn assign_timestamps_and_watermarks(&self, strategy: WatermarkStrategy<T>) -> DataStream<T> {
        self.transform("Timestamps/Watermarks", move |ctx| Ok(AssignWatermarks::new(&strategy, ctx)))
    }

    /// Merges several streams; their relative order is unspecified.
    pub fn union(&self, others: &[&DataStream<T>]) -> DataStream<T> {
        let mut all = self.clone();
        for other in others {
            if !self.env.is_same(&other.env) {
                self.env.add_error(Error::graph("union of streams of different environments"));
                continue;
            }
            all.upstreams.extend(other.upstreams.iter().cloned());
        }
        all
    }

    /// The records that the preceding operator emitted to the side output `tag`.
    pub fn side_output<S: Record>(&self, tag: &OutputTag<S>) -> DataStream<S> {
        let mut side =
            DataStream::of_port(self.env.clone(), self.upstreams[0].node, Port::side::<S>(tag.name()));
        for upstream in &self.upstreams[1..] {
            side.upstreams.extend(
                DataStream::<S>::of_port(self.env.clone(), upstream.node, Port::side::<S>(tag.name()))
                    .upstreams,
            );
        }
        side
    }

    pub(crate) fn partitioned(
        &self,
        partitioning: Partitioning,
        output: Arc<dyn OutputFactory>,
    ) -> DataStream<T> {
        let mut stream = self.clone();
        for upstream in &mut stream.upstreams {
            upstream.partitioning = Some(partitioning);
            upstream.output = output.clone();
        }
        stream
    }

    /// Sets the output of the edges that have no explicit partitioning.
    pub(super) fn with_default_output(&self, output: Arc<dyn OutputFactory>) -> DataStream<T> {
        let mut stream = self.clone();
        for upstream in stream.upstreams.iter_mut().filter(|upstream| upstream.partitioning.is_none()) {
            upstream.output = output.clone();
        }
        stream
    }

    fn plainly(&self, partitioning: Partitioning) -> DataStream<T> {
        self.partitioned(partitioning, Arc::new(PlainOutput::<T>::new(partitioning)))
    }

    /// Sends from subtask i to subtask i; both sides must have the same parallelism.
    pub fn forward(&self) -> DataStream<T> {
        self.plainly(Partitioning::Forward)
    }

    /// Distributes records evenly over all tasks.
    pub fn rebalance(&self) -> DataStream<T> {
        self.plainly(Partitioning::Rebalance)
    }

    /// Distributes records evenly over a subset of the tasks, which needs fewer connections.
    pub fn rescale(&self) -> DataStream<T> {
        self.plainly(Partitioning::Rescale)
    }

    /// Sends records to random tasks.
    pub fn shuffle(&self) -> DataStream<T> {
        self.plainly(Partitioning::Shuffle)
    }

    /// Sends every record to every task.
    pub fn broadcast(&self) -> DataStream<T> {
        self.plainly(Partitioning::Broadcast)
    }

    /// Sends all records to the first task.
    pub fn global(&self) -> DataStream<T> {
        self.plainly(Partitioning::Global)
    }

    /// Sends each record to the task that `f(record, number of tasks)` returns.
    pub fn partition_custom(&self, f: impl FnMut(&T, usize) -> usize + Function) -> DataStream<T> {
        self.partitioned(Partitioning::Custom, Arc::new(CustomOutput::<T, _>::new(f)))
    }

    /// Writes the stream to `sink`.
    pub fn sink_to<S: Sink<T>>(&self, sink: S, name: &str) -> StreamSink {
        let name = format!("Sink: {name}");
        let has_global_committer = sink.global_committer().is_some();
        let factory = SinkFactory::<T, S>::new(sink.clone());
        let node = self.env.add_node(&name, self.upstreams.clone(), Arc::new(factory));
        let global_committer = has_global_committer.then(|| {
            let prepared = DataStream::<Prepared>::of(self.env.clone(), node).global();
            let factory = Arc::new(GlobalCommitterFactory::<T, S>::new(sink));
            let name = format!("{name}: Global Committer");
            let committer = self.env.add_node(&name, prepared.upstreams, factory);
            self.env.with_node(committer, |node| {
                node.force_single = true;
                node.chaining = Chaining::Head;
            });
            committer
        });
        StreamSink { env: self.env.clone(), node, global_committer }
    }
}

/// A sink attached to a stream.
pub struct StreamSink {
    env: StreamEnv,
    node: usize,
    global_committer: Option<usize>,
}

impl StreamSink {
    operator_settings!();

    pub(super) fn set(self, _setting: &str, mut change: impl FnMut(&mut Node)) -> Self {
        let mut uid = None;
        self.env.with_node(self.node, |node| {
            change(node);
            uid = node.uid.clone();
        });
        if let (Some(committer), Some(uid)) = (self.global_committer, uid) {
            self.env.with_node(committer, |node| node.uid = Some(format!("{uid}-global-committer")));
        }
        self
    }
}

impl StreamEnv {
    /// Creates a stream from `source`, with timestamps and watermarks from `strategy`, tracked per split if
    /// the source [names them](crate::source::SourceReader::split_id). This stream's name, uid and other
    /// settings apply to the source.
    pub fn from_source<S: Source>(
        &self,
        source: S,
        strategy: WatermarkStrategy<S::Record>,
        name: &str,
    ) -> DataStream<S::Record> {
        let source = self.add_source(source, name);
        let stream = source.transform("Timestamps/Watermarks", move |ctx| {
            Ok(AssignWatermarks::new(&strategy, ctx).behind_source(&strategy))
        });
        stream.set("from_source", |node| node.of_source = true)
    }

    /// Creates a stream from `source` as is, with no watermarks before the end of input.
    pub fn add_source<S: Source>(&self, source: S, name: &str) -> DataStream<S::Record> {
        let name = format!("Source: {name}");
        let node = self.add_node(&name, Vec::new(), Arc::new(SourceFactory::new(source)));
        DataStream::of(self.clone(), node)
    }
}
