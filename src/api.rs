//! The kinds of streams, each with an example.
//!
//! Programs rarely name these types: methods of [`StreamEnv`] and of other streams return them, and the
//! [prelude](crate::prelude) brings those methods into scope. Functions that take streams use [`DataStream`]
//! and [`KeyedStream`].

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// env.set_parallelism(2).set_runtime_mode(RuntimeMode::Batch).set_buffer_timeout(BufferTimeout::WHEN_FULL);
/// let mut sums = env.sequence(1, 10).key_by(|n| n % 2).sum(|n| n).execute_and_collect("odd and even").unwrap();
/// sums.sort();
/// assert_eq!(sums, [25, 30]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::StreamEnv;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let lines = env.from_collection(vec!["to be".to_string(), "or not".to_string()]);
/// let words = lines.flat_map(|line, out| line.split(' ').for_each(|word| out.collect(word.to_string())));
/// let numbers = env.sequence(1, 2).map(|n| n.to_string());
/// let all = words.filter(|word| word.len() == 2).union(&[&numbers]);
/// let mut all = all.execute_and_collect("short words and numbers").unwrap();
/// all.sort();
/// assert_eq!(all, ["1", "2", "be", "or", "to"]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::DataStream;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let file = std::env::temp_dir().join(format!("numbers-{}.txt", std::process::id()));
/// env.sequence(1, 3).write_text_file(&file).name("Numbers").uid("numbers");
/// env.execute("numbers").unwrap();
/// assert_eq!(std::fs::read_to_string(&file).unwrap(), "1\n2\n3\n");
/// # std::fs::remove_file(file).unwrap();
/// ```
#[doc(inline)]
pub use flott_dataflow::api::StreamSink;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let spent = [("ann", 3), ("bob", 5), ("ann", 4)].map(|(who, amount)| (who.to_string(), amount));
/// let spent = env.from_collection(spent.to_vec()).key_by_ref(|(who, _)| who);
/// // Every record gives the sum so far; with `RuntimeMode::Batch` each key gives one result.
/// let sums = spent.sum(|(_, amount)| amount).execute_and_collect("spent").unwrap();
/// assert_eq!(sums, [("ann".to_string(), 3), ("bob".to_string(), 5), ("ann".to_string(), 7)]);
/// ```
///
/// State and timers of a key: see [`KeyedProcessFunction`](crate::prelude::KeyedProcessFunction).
#[doc(inline)]
pub use flott_dataflow::api::KeyedStream;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let clicks = vec![(("ann".to_string(), 1), 1_000), (("ann".to_string(), 1), 59_000), (("ann".to_string(), 1), 61_000)];
/// let per_minute = env
///     .from_timestamped(clicks)
///     .assign_timestamps_and_watermarks(WatermarkStrategy::monotonous())
///     .key_by_ref(|(user, _)| user)
///     .window(TumblingEventTimeWindows::of(Duration::from_secs(60)))
///     .allowed_lateness(Duration::from_secs(10))
///     .sum(|(_, clicks)| clicks);
/// assert_eq!(per_minute.execute_and_collect("clicks").unwrap(), [("ann".to_string(), 2), ("ann".to_string(), 1)]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::WindowedStream;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let threes = env.sequence(1, 8).key_by(|_| 0).count_window(3).reduce(|sum, next| *sum += *next);
/// assert_eq!(threes.execute_and_collect("sums of three").unwrap(), [6, 15]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::CountWindows;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let last = env.sequence(1, 6).key_by(|_| 0).count_window_sliding(3, 2).reduce(|sum, next| *sum += *next);
/// assert_eq!(last.execute_and_collect("the last three, after every second").unwrap(), [3, 9, 15]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::SlidingCountWindows;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let (celsius, names) = (env.from_collection(vec![21.5]), env.from_collection(vec!["roof".to_string()]));
/// let lines = celsius.connect(&names).map(|celsius| format!("{celsius} °C"), |name| format!("sensor {name}"));
/// let mut lines = lines.execute_and_collect("lines").unwrap();
/// lines.sort();
/// assert_eq!(lines, ["21.5 °C", "sensor roof"]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::ConnectedStreams;

/// ```
/// use flott::prelude::*;
///
/// /// Lets pass what belongs to a user who is known, whenever either comes.
/// #[derive(Clone, Default)]
/// struct OfKnown {
///     is_known: ValueState<bool>,
///     waiting: ListState<String>,
/// }
///
/// impl KeyedCoProcessFunction<u32, u32, (u32, String), String> for OfKnown {
///     fn open(&mut self, ctx: &mut OpenContext<'_>) -> flott::Result<()> {
///         (self.is_known, self.waiting) = (ctx.value_state("is-known")?, ctx.list_state("waiting")?);
///         Ok(())
///     }
///
///     fn process_left(&mut self, _: u32, ctx: &mut KeyedContext<'_, u32, String>) -> flott::Result<()> {
///         self.is_known.set(ctx, true);
///         self.waiting.take(ctx).into_iter().for_each(|order| ctx.collect(order));
///         Ok(())
///     }
///
///     fn process_right(&mut self, (_, order): (u32, String), ctx: &mut KeyedContext<'_, u32, String>) -> flott::Result<()> {
///         match self.is_known.get(ctx) {
///             Some(_) => ctx.collect(order),
///             None => self.waiting.add(ctx, order),
///         }
///         Ok(())
///     }
/// }
///
/// let env = StreamEnv::new();
/// let users = env.from_collection(vec![1]).key_by(|user| *user);
/// let orders = env.from_collection(vec![(1, "tea".to_string()), (2, "rope".to_string())]).key_by(|(user, _)| *user);
/// let known = users.connect(&orders).process(OfKnown::default());
/// assert_eq!(known.execute_and_collect("orders of known users").unwrap(), ["tea"]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::KeyedConnectedStreams;

/// ```
/// use flott::prelude::*;
///
/// /// Prices in another currency, by the rate that a second stream says.
/// #[derive(Clone)]
/// struct Convert(BroadcastState<String, u64>);
///
/// impl BroadcastProcessFunction<u64, (String, u64), u64> for Convert {
///     fn process(&mut self, price: u64, ctx: &mut ReadOnlyContext<'_, u64>) -> flott::Result<()> {
///         let rate = ctx.broadcast_state(&self.0)?.get(&"yen".to_string()).copied();
///         ctx.collect(price * rate.unwrap_or(1));
///         Ok(())
///     }
///
///     fn process_broadcast(&mut self, rate: (String, u64), ctx: &mut BroadcastContext<'_, u64>) -> flott::Result<()> {
///         ctx.broadcast_state(&self.0)?.put(rate.0, rate.1);
///         Ok(())
///     }
/// }
///
/// let env = StreamEnv::new();
/// // Batch execution reads all of the broadcast stream first.
/// env.set_runtime_mode(RuntimeMode::Batch);
/// let state = BroadcastState::new("rates");
/// let rates = env.from_collection(vec![("yen".to_string(), 160)]).broadcast_state(&state);
/// let converted = env.from_collection(vec![2, 3]).connect_broadcast(&rates).process(Convert(state));
/// assert_eq!(converted.execute_and_collect("prices").unwrap(), [320, 480]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::BroadcastStream;

#[doc(inline)]
pub use flott_dataflow::api::{BroadcastConnectedStream, KeyedBroadcastConnectedStream};

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let orders = env.from_timestamped(vec![((1, "book".to_string()), 1_000)]).key_by(|(order, _)| *order);
/// let payments = env.from_timestamped(vec![((1, 25), 4_000), ((1, 99), 90_000)]).key_by(|(order, _)| *order);
/// let paid = orders.interval_join(&payments).between(0, 60_000).join(|(_, item), (_, amount)| format!("{item}: {amount}"));
/// assert_eq!(paid.execute_and_collect("paid").unwrap(), ["book: 25"]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::IntervalJoined;

#[doc(inline)]
pub use flott_dataflow::api::IntervalJoinStreams;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let stamped = |records: Vec<((u32, String), i64)>| {
///     env.from_timestamped(records).assign_timestamps_and_watermarks(WatermarkStrategy::monotonous())
/// };
/// let (views, clicks) = (stamped(vec![((1, "home".into()), 0)]), stamped(vec![((1, "buy".into()), 10), ((2, "buy".into()), 20)]));
/// let windows = TumblingEventTimeWindows::of(Duration::from_secs(1));
/// let pairs = views.join(&clicks).where_key(|view| view.0).equal_to(|click| click.0).window(windows);
/// let pairs = pairs.apply(|(_, page), (_, button)| format!("{page}/{button}"));
/// assert_eq!(pairs.execute_and_collect("clicks on views").unwrap(), ["home/buy"]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::JoinedStreams;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let stamped = |records: Vec<(u32, i64)>| {
///     env.from_timestamped(records).assign_timestamps_and_watermarks(WatermarkStrategy::monotonous())
/// };
/// let windows = TumblingEventTimeWindows::of(Duration::from_secs(1));
/// let (sent, received) = (stamped(vec![(7, 0), (7, 5)]), stamped(vec![(7, 10)]));
/// let lost = sent.co_group(&received).where_key(|id| *id).equal_to(|id| *id).window(windows);
/// let lost = lost.apply(|sent, received, out| out.collect(sent.len() - received.len()));
/// assert_eq!(lost.execute_and_collect("lost").unwrap(), [1]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::CoGroupedStreams;

#[doc(inline)]
pub use flott_dataflow::api::{
    CoGroup, CoGroupedWindows, EqualTo, Join, JoinedWindows, Paired, PairedWindows, Side, WhereKey,
};

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let users = env.from_collection(vec![(1, "ann".to_string()), (2, "bob".to_string())]).key_by(|(user, _)| *user);
/// let orders = env.from_collection(vec![(1, "tea".to_string())]).key_by(|(user, _)| *user);
/// let lines = users.left_outer_join(&orders).with(|(_, name), order: Option<&(i32, String)>| {
///     format!("{name}: {}", order.map_or("nothing", |(_, item)| item))
/// });
/// let mut lines = lines.execute_and_collect("orders of all users").unwrap();
/// lines.sort();
/// assert_eq!(lines, ["ann: tea", "bob: nothing"]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::JoinedByKey;

#[doc(inline)]
pub use flott_dataflow::api::{FullOuter, Inner, JoinKind, LeftOuter, RightOuter};

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let scores = env.from_collection(vec![("ann", 3), ("ann", 9), ("ann", 5)].into_iter().map(|(who, score)| (who.to_string(), score)).collect());
/// let best = scores.key_by_ref(|(who, _)| who).sort_group(|(_, score)| *score, Order::Descending).first_n(2);
/// assert_eq!(best.execute_and_collect("best two").unwrap(), [("ann".to_string(), 9), ("ann".to_string(), 5)]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::SortedGroups;

/// ```
/// use flott::prelude::*;
///
/// let env = StreamEnv::new();
/// let counts = env.sequence(1, 7).key_by(|n| n % 2).reduce_group(|key, records, out| out.collect((*key, records.count())));
/// let mut counts = counts.execute_and_collect("counts").unwrap();
/// counts.sort();
/// assert_eq!(counts, [(0, 3), (1, 4)]);
/// ```
#[doc(inline)]
pub use flott_dataflow::api::Records;

#[doc(inline)]
pub use flott_dataflow::api::{Order, Results};
