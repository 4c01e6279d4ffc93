use super::*;

const SPLIT: SplitId = SplitId(1);

struct World {
    state: State,
    now: Instant,
}

impl World {
    /// One partition, at offset 10, that broker 1 leads.
    fn new() -> Self {
        let limits =
            Limits { waiting_bytes: 1000, partition_bytes: 600, propagation: Duration::from_secs(30) };
        let mut world = World { state: State::new(limits), now: Instant::now() };
        world.state.assign(SPLIT, ("orders", 0).into(), 10, world.now);
        world.find(0, Some((1, 7)));
        world
    }

    fn pass(&mut self, millis: u64) {
        self.now += Duration::from_millis(millis);
    }

    fn find(&mut self, code: i16, leader: Option<(i32, i32)>) {
        assert_eq!(self.state.to_find(self.now), Ok(BTreeSet::from(["orders".into()])));
        let partitions = if code == 0 { vec![(0, leader)] } else { Vec::new() };
        let brokers = (1..3).map(|id| (id, format!("broker-{id}:9092"))).collect();
        self.state.found(brokers, &[Topic { name: "orders".into(), id: None, code, partitions }], self.now);
    }

    fn wanted(&mut self, broker: i32) -> Want {
        match self.state.todo(broker, self.now) {
            Todo::Fetch(mut wants, ..) if wants.len() == 1 => wants.remove(0),
            other => panic!("{other:?}"),
        }
    }

    fn answer(&mut self, want: &Want, fetched: Fetched) {
        self.state.fetched(want, fetched, self.now);
    }
}

/// Records up to an offset, of this size.
fn records(end: i64, size: usize) -> Fetched {
    let mut chunk = Chunk::empty(end);
    chunk.size = size;
    Fetched { end: Some(100), read: Some(Ok(Read { chunk, epoch: Some(7) })), ..Fetched::default() }
}

fn failed(error: ResponseError) -> Fetched {
    Fetched { code: error.code(), ..Fetched::default() }
}

#[test]
fn an_end_before_the_position_makes_a_waiting_reader_ask_for_the_topic() {
    let mut world = World::new();
    let want = world.wanted(1);
    world.answer(&want, records(20, 1200));
    world.pass(1000);
    let Todo::Offsets(ends) = world.state.todo(1, world.now) else { panic!("the end is not asked for") };
    world.state.offset(&ends[0], 0, 3, world.now);
    world.find(0, Some((1, 0)));
}

#[test]
fn more_is_fetched_while_there_is_room() {
    let mut world = World::new();
    let want = world.wanted(1);
    assert_eq!((want.next, want.leader_epoch, want.last_epoch), (10, 7, -1));
    world.answer(&want, records(20, 500));
    let want = world.wanted(1);
    assert_eq!((want.next, want.last_epoch), (20, 7));
    world.answer(&want, records(30, 500));
    assert_eq!(world.state.todo(1, world.now), Todo::Wait(Some(world.now + END_AGE)));
    // Lag must still be reported while the reader is slow.
    world.pass(1000);
    let Todo::Offsets(ends) = world.state.todo(1, world.now) else { panic!("the end is not asked for") };
    assert_eq!(ends[0].next, END);
    world.state.offset(&ends[0], 0, 250, world.now);
    assert_eq!(world.state.end_of(&("orders", 0).into()), Some(250));
    assert!(matches!(world.state.take(), Some((SPLIT, News::Records(_)))));
    assert_eq!(world.wanted(1).next, 30);
}

#[test]
fn a_new_leader_is_looked_for_and_pauses_grow() {
    let mut world = World::new();
    let want = world.wanted(1);
    world.answer(&want, failed(ResponseError::NotLeaderOrFollower));
    assert_eq!(world.state.to_find(world.now), Err(Some(world.now + PAUSE)));
    world.pass(50);
    world.find(0, Some((2, 8)));
    assert!(matches!(world.state.todo(1, world.now), Todo::Wait(None)));
    assert_eq!(world.wanted(2).leader_epoch, 8);
    world.state.failed(2, world.now);
    assert_eq!(world.state.to_find(world.now), Err(Some(world.now + PAUSE * 2)));
}

#[test]
fn a_topic_is_gone_when_it_is_unknown_for_long() {
    let mut world = World::new();
    let want = world.wanted(1);
    world.answer(&want, failed(ResponseError::UnknownTopicOrPartition));
    world.pass(100);
    world.find(3, None);
    assert!(world.state.take().is_none(), "brokers may not have heard of it");
    world.pass(30_000);
    world.find(3, None);
    assert!(matches!(world.state.take(), Some((SPLIT, News::Gone))));
    assert!(world.state.trouble(world.now).is_some_and(|text| text.contains("topic 'orders', partition 0")));
    // The topic may be recreated later.
    assert!(matches!(world.state.to_find(world.now), Err(Some(then)) if then > world.now));
}

#[test]
fn what_is_gone_is_told_and_answers_to_earlier_questions_do_not_count() {
    let mut world = World::new();
    let want = world.wanted(1);
    world.answer(&want, failed(ResponseError::OffsetOutOfRange));
    assert!(matches!(world.state.take(), Some((SPLIT, News::Lost(Lost::Deleted)))));
    assert_eq!(world.state.todo(1, world.now), Todo::Wait(None));
    world.state.assign(SPLIT, ("orders", 0).into(), -2, world.now);
    world.find(0, Some((1, 7)));
    world.answer(&want, records(20, 1));
    assert!(world.state.take().is_none());
    let Todo::Offsets(wants) = world.state.todo(1, world.now) else { panic!("it begins at an offset") };
    world.state.offset(&wants[0], 0, 40, world.now);
    let Some((_, News::Records(chunk))) = world.state.take() else { panic!("where it begins is not told") };
    assert_eq!(chunk.end, 40);
    let want = world.wanted(1);
    world.answer(&want, Fetched { diverges_at: Some(35), ..Fetched::default() });
    assert!(matches!(world.state.take(), Some((SPLIT, News::Lost(Lost::BehindLeader(35))))));
}

#[test]
fn a_replica_nearby_is_read_until_it_fails() {
    let mut world = World::new();
    let want = world.wanted(1);
    world.answer(&want, Fetched { better_replica: Some(2), ..Fetched::default() });
    let want = world.wanted(2);
    world.answer(&want, failed(ResponseError::OffsetOutOfRange));
    assert!(world.state.take().is_none(), "it may only be behind");
    let want = world.wanted(1);
    assert_eq!(want.next, 10);
    // The replica is used for a while; then fetches return to the leader, which needs a thread.
    world.answer(&want, Fetched { better_replica: Some(2), ..Fetched::default() });
    assert_eq!(world.state.in_use(), BTreeSet::from([2]));
    world.pass(300_000);
    let want = world.wanted(2);
    world.answer(&want, Fetched::default());
    assert_eq!(world.state.in_use(), BTreeSet::from([1]));
}

#[test]
fn a_partition_is_disconnected_unless_its_broker_answers_or_it_is_deleted() {
    let is_disconnected = |world: &World| world.state.is_disconnected(world.now, Duration::from_millis(500));
    let mut world = World::new();
    for _ in 0..2 {
        world.pass(2001);
        assert!(is_disconnected(&world));
        let want = world.wanted(1);
        world.answer(&want, records(10, 0));
        assert!(!is_disconnected(&world));
        assert_eq!(world.state.silent_since(), Some(world.now));
    }
    world.state.failed(1, world.now);
    assert!(is_disconnected(&world));
    for _ in 0..3 {
        world.pass(30_000);
        world.find(ResponseError::UnknownTopicOrPartition.code(), None);
        assert!(!is_disconnected(&world));
    }
}

#[test]
fn a_resumed_partition_is_silent_until_its_broker_answers() {
    let mut world = World::new();
    let want = world.wanted(1);
    world.answer(&want, records(10, 0));
    world.pass(1000);
    let resumed = world.now;
    world.state.assign(SPLIT, ("orders", 0).into(), 10, resumed);
    world.pass(5000);
    assert_eq!(world.state.silent_since(), Some(resumed));
    world.find(0, Some((1, 7)));
    let want = world.wanted(1);
    assert_eq!(world.state.silent_since(), Some(resumed));
    world.answer(&want, records(10, 0));
    assert_eq!(world.state.silent_since(), Some(world.now));
}
