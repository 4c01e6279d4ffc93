use proptest::prelude::*;

use super::super::partitioner::Partitioner;
use super::*;

const SECOND: Duration = Duration::from_secs(1);
const BROKER: i32 = 1;
const ME: Identity = Identity { producer_id: 5, epoch: 0 };

fn limits() -> Limits {
    Limits {
        waiting_bytes: 10_000,
        waiting_messages: u64::MAX,
        message_bytes: 1000,
        pack_bytes: 1000,
        pack_messages: 4,
        request_bytes: 5000,
        linger: Duration::from_millis(5),
        delivery: SECOND * 20,
        refresh: SECOND * 300,
        propagation: SECOND * 5,
        tries: u32::MAX,
        pause: Duration::from_millis(100),
        partitioner: Partitioner::of("murmur2_random").unwrap(),
        is_idempotent: true,
        is_transactional: false,
    }
}

fn message(partition: Option<i32>, value: u32) -> ProducerRecord {
    let mut message = ProducerRecord::new();
    message.set_topic("t");
    message.set_partition(partition);
    message.value_mut().extend(value.to_be_bytes());
    message
}

fn find(state: &mut State, partitions: i32, leader: Option<i32>, now: Instant) {
    let found =
        Found { name: "t".into(), code: 0, leaders: (0..partitions).map(|at| (at, leader)).collect() };
    state.found([(BROKER, "b".into())].into(), &[found], now);
}

/// A state with its topic's metadata loaded.
fn state(limits: Limits, partitions: i32, now: Instant) -> State {
    let mut state = State::new(limits);
    assert_eq!(state.push(&message(None, 0), 0, now).unwrap(), Sent::Full);
    assert_eq!(state.control_request(now), ControlRequest::Find(["t".into()].into(), true));
    find(&mut state, partitions, Some(BROKER), now);
    // As if the record were pushed again.
    state.topics[0].missing_since = None;
    state.identified(ME);
    state
}

fn values(parcel: &Parcel) -> Vec<u32> {
    let mut values = Vec::new();
    parcel.waiting.pack.each(|_, _, value, _| {
        values.push(u32::from_be_bytes(value.unwrap().try_into().unwrap()));
    });
    values
}

fn code(error: ResponseError) -> Answer {
    Answer { code: error.code(), ..Answer::default() }
}

/// Whatever brokers respond, each partition gets its records once and in order, provided it detects
/// duplicates.
fn run(answers: Vec<u8>, count: u32) {
    let mut now = Instant::now();
    let mut state = state(limits(), 2, now);
    let mut log = [const { Vec::new() }; 2];
    let mut next = [0; 2];
    let (mut sent, mut answers) = (0, answers.into_iter());
    while sent < count || state.waiting_messages() > 0 {
        while sent < count
            && state.push(&message(Some(sent as i32 % 2), sent), 0, now).unwrap() == Sent::Queued
        {
            sent += 1;
        }
        now += Duration::from_millis(400);
        let Ok(parcels) = state.todo(BROKER, now) else {
            find(&mut state, 2, Some(BROKER), now);
            continue;
        };
        let answer = answers.next().unwrap_or(0);
        let is_cut = answer % 5 == 4;
        for parcel in &parcels {
            let (identity, sequence) = parcel.stamp.identity.unwrap();
            assert_eq!(identity, ME);
            // Half of the unacknowledged batches were written.
            let is_written = answer % 5 == 0 || answer > 127;
            if is_written && sequence == next[parcel.partition] {
                next[parcel.partition] += parcel.waiting.pack.count() as i32;
                log[parcel.partition].extend(values(parcel));
            }
        }
        if is_cut {
            state.unanswered(parcels, BROKER, &Error::internal("cut"), now);
            continue;
        }
        for parcel in parcels {
            let answer = match answer % 5 {
                0 if answer % 2 == 0 => Answer::default(),
                0 => code(ResponseError::DuplicateSequenceNumber),
                1 => code(ResponseError::NotLeaderOrFollower),
                2 => code(ResponseError::NotEnoughReplicasAfterAppend),
                _ => code(ResponseError::RequestTimedOut),
            };
            state.answered(parcel, &answer, now);
        }
    }
    for (partition, log) in log.iter().enumerate() {
        assert!(log.iter().copied().eq((0..count).skip(partition).step_by(2)), "{log:?}");
    }
    assert_eq!(state.waiting_bytes, 0);
}

proptest! {
    #[test]
    fn records_are_there_once_and_in_order(answers in prop::collection::vec(any::<u8>(), 0..40), count in 0u32..200) {
        run(answers, count);
    }
}

#[test]
fn a_batch_waits_for_more_records_until_it_is_full_or_old() {
    let now = Instant::now();
    let mut state = state(limits(), 1, now);
    state.push(&message(None, 0), 0, now).unwrap();
    assert_eq!(state.todo(BROKER, now).unwrap_err(), Some(now + Duration::from_millis(5)));
    let parcels = state.todo(BROKER, now + Duration::from_millis(5)).unwrap();
    assert_eq!(values(&parcels[0]), [0]);
    (1..=5).for_each(|value| assert_eq!(state.push(&message(None, value), 0, now).unwrap(), Sent::Queued));
    // One batch in flight at a time.
    assert!(state.todo(BROKER, now).is_err());
    parcels.into_iter().for_each(|parcel| state.answered(parcel, &Answer::default(), now));
    assert_eq!(values(&state.todo(BROKER, now).unwrap()[0]), [1, 2, 3, 4]);
}

#[test]
fn messages_without_a_key_go_to_all_partitions_in_turn() {
    let now = Instant::now();
    let mut state = state(limits(), 3, now);
    (0..12).for_each(|value| assert_eq!(state.push(&message(None, value), 0, now).unwrap(), Sent::Queued));
    let mut parcels = state.todo(BROKER, now + SECOND).unwrap();
    parcels.sort_by_key(|parcel| parcel.partition);
    assert_eq!(parcels.iter().map(values).collect::<Vec<_>>(), [[0, 1, 2, 3], [4, 5, 6, 7], [8, 9, 10, 11]]);
}

#[test]
fn a_batch_that_a_topic_does_not_take_comes_in_halves_and_a_message_is_named() {
    let now = Instant::now();
    let mut state = state(limits(), 1, now);
    (0..4).for_each(|value| assert_eq!(state.push(&message(None, value), 0, now).unwrap(), Sent::Queued));
    for expected in [vec![0, 1, 2, 3], vec![0, 1], vec![0]] {
        state.check(now).unwrap();
        let parcel = state.todo(BROKER, now + SECOND).unwrap().remove(0);
        assert_eq!(values(&parcel), expected);
        assert_eq!(parcel.stamp.identity, Some((ME, 0)));
        state.answered(parcel, &code(ResponseError::MessageTooLarge), now);
    }
    let error = state.check(now).unwrap_err().to_string();
    assert!(error.contains("4 bytes") && error.contains("'t', partition 0"), "{error}");
}

#[test]
fn a_producer_that_is_forgotten_becomes_another_one() {
    let now = Instant::now();
    let mut state = state(limits(), 1, now);
    state.push(&message(None, 0), 0, now).unwrap();
    let parcel = state.todo(BROKER, now + SECOND).unwrap().remove(0);
    state.answered(parcel, &code(ResponseError::UnknownProducerId), now);
    assert_eq!(state.control_request(now), ControlRequest::Identify);
    assert!(state.todo(BROKER, now + SECOND).is_err());
    let other = Identity { producer_id: 6, epoch: 0 };
    state.identified(other);
    assert_eq!(state.todo(BROKER, now + SECOND).unwrap()[0].stamp.identity, Some((other, 0)));
}

#[test]
fn a_transaction_tells_first_where_it_writes() {
    let now = Instant::now();
    let mut state = state(Limits { is_transactional: true, ..limits() }, 2, now);
    for _ in 0..2 {
        state.push(&message(Some(1), 0), 0, now).unwrap();
        assert!(state.todo(BROKER, now + SECOND).is_err());
        let ControlRequest::Add(identity, partitions) = state.control_request(now) else {
            panic!("nothing is told")
        };
        assert_eq!((identity, &partitions), (ME, &[("t".into(), vec![1])].into()));
        state.added(&partitions);
        let parcel = state.todo(BROKER, now + SECOND).unwrap().remove(0);
        assert!(parcel.stamp.is_transactional);
        state.answered(parcel, &Answer::default(), now);
        state.begin_transaction();
    }
    // In a transaction, a new identity would hide a loss.
    state.push(&message(Some(1), 0), 0, now).unwrap();
    let ControlRequest::Add(_, partitions) = state.control_request(now) else { panic!("nothing is told") };
    state.added(&partitions);
    let parcel = state.todo(BROKER, now + SECOND).unwrap().remove(0);
    state.answered(parcel, &code(ResponseError::UnknownProducerId), now);
    state.check(now).unwrap_err();
}

#[test]
fn what_is_missing_is_told_in_time() {
    let now = Instant::now();
    // A missing topic, and a missing partition.
    let mut state = State::new(limits());
    state.identified(ME);
    state.push(&message(None, 0), 0, now).unwrap();
    let missing =
        Found { name: "t".into(), code: ResponseError::UnknownTopicOrPartition.code(), leaders: Vec::new() };
    state.found(BTreeMap::new(), &[missing], now);
    assert!(matches!(state.control_request(now), ControlRequest::Wait(Some(_))), "it is asked again at once");
    state.check(now).unwrap();
    let missing = Found { name: "t".into(), code: 3, leaders: Vec::new() };
    state.found(BTreeMap::new(), &[missing], now + SECOND * 5);
    let error = state.check(now + SECOND * 5).unwrap_err().to_string();
    assert!(error.contains("topic 't'") && error.contains("create the topic"), "{error}");

    let mut state = self::state(limits(), 2, now);
    // The partition may be new.
    assert_eq!(state.push(&message(Some(2), 0), 0, now).unwrap(), Sent::Full);
    assert!(matches!(state.control_request(now), ControlRequest::Find(..)));
    find(&mut state, 2, Some(BROKER), now + SECOND);
    let error = state.push(&message(Some(2), 0), 0, now + SECOND).unwrap_err().to_string();
    assert!(error.contains("partition 2") && error.contains("add partitions to the topic"), "{error}");

    // A missing leader.
    let mut state = self::state(limits(), 1, now);
    state.push(&message(None, 0), 0, now).unwrap();
    let parcels = state.todo(BROKER, now + SECOND).unwrap();
    state.unanswered(parcels, BROKER, &Error::internal("broker 1 is down"), now);
    state.check(now + SECOND * 19).unwrap();
    let error = state.check(now + SECOND * 20).unwrap_err().to_string();
    assert!(error.contains("broker 1 is down") && error.contains("`delivery.timeout.ms`"), "{error}");
}

#[test]
fn a_deleted_topic_matters_only_to_who_writes_to_it() {
    let now = Instant::now();
    let mut state = state(limits(), 1, now);
    let later = now + SECOND * 300;
    assert_eq!(state.control_request(later), ControlRequest::Find(["t".into()].into(), false));
    for at in [later, later + SECOND * 10] {
        let gone = Found { name: "t".into(), code: 3, leaders: Vec::new() };
        state.found(BTreeMap::new(), &[gone], at);
    }
    state.check(later + SECOND * 10).unwrap();
}

#[test]
fn what_waits_is_limited() {
    let now = Instant::now();
    let mut state = state(limits(), 2, now);
    while state.push(&message(None, 0), 0, now).unwrap() == Sent::Queued {}
    assert!((10_000..11_000).contains(&state.waiting_bytes), "{}", state.waiting_bytes);
}

#[test]
fn only_batches_that_have_left_use_up_retries() {
    let mut now = Instant::now();
    let mut state = state(Limits { tries: 1, ..limits() }, 1, now);
    state.push(&message(None, 0), 0, now).unwrap();
    let mut next = |state: &mut State| {
        now += SECOND;
        state.check(now).unwrap();
        find(state, 1, Some(BROKER), now);
        (state.todo(BROKER, now).unwrap(), now)
    };
    for _ in 0..5 {
        let (parcels, now) = next(&mut state);
        state.unsent(parcels, BROKER, &Error::internal("refused"), now);
    }
    for _ in 0..2 {
        let (parcels, now) = next(&mut state);
        assert_eq!(values(&parcels[0]), [0]);
        state.unanswered(parcels, BROKER, &Error::internal("cut"), now);
    }
    assert!(state.check(now).unwrap_err().to_string().contains("cut"));
}

#[test]
fn a_broker_that_throttles_gets_nothing_meanwhile() {
    let now = Instant::now();
    let mut state = state(limits(), 1, now);
    state.push(&message(None, 0), 0, now).unwrap();
    state.throttle(BROKER, SECOND * 30, now);
    assert_eq!(state.todo(BROKER, now + SECOND).unwrap_err(), Some(now + SECOND * 30));
    assert_eq!(values(&state.todo(BROKER, now + SECOND * 30).unwrap()[0]), [0]);
    let error = state.check(now + SECOND * 30).unwrap_err().to_string();
    assert!(error.contains("quota"), "{error}");
}

#[test]
fn a_request_has_room_for_its_batches_and_their_names() {
    let now = Instant::now();
    let mut state = state(Limits { request_bytes: 300, ..limits() }, 8, now);
    (0..8).for_each(|at| assert_eq!(state.push(&message(Some(at), 0), 0, now).unwrap(), Sent::Queued));
    // Each batch has 72 bytes.
    let counts = [(); 3].map(|()| state.todo(BROKER, now + SECOND).unwrap().len());
    assert_eq!(counts, [3, 3, 2]);
}

#[test]
fn a_transaction_knows_its_last_batch_in_each_partition() {
    let now = Instant::now();
    let mut state = state(limits(), 3, now);
    for (partition, offset) in [(2, 5), (0, 7), (2, 9)] {
        state.push(&message(Some(partition), 0), 0, now).unwrap();
        let parcel = state.todo(BROKER, now + SECOND).unwrap().remove(0);
        state.answered(parcel, &Answer { offset: Some(offset), ..Answer::default() }, now);
    }
    let batches: Vec<_> = state.last_batches().iter().map(|one| (one.partition, one.offset)).collect();
    assert_eq!(batches, [(0, 7), (2, 9)]);
    state.begin_transaction();
    assert!(state.last_batches().is_empty());
}
