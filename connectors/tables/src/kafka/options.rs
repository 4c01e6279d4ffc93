//! The options of `kafka` and `upsert-kafka`, without those of their formats.

use crate::options::OptionSpec;

pub const KAFKA: [&[OptionSpec]; 4] = [TOPIC, NOT_UPSERT, SCAN, SINK];
pub const UPSERT_KAFKA: [&[OptionSpec]; 4] = [TOPIC, SCAN, SINK, UPSERT];

const TOPIC: &[OptionSpec] = &[
    OptionSpec::new("topic", "The topic, or several separated by `;`."),
    OptionSpec::new("topic-pattern", "Instead, a regular expression for the names of topics."),
    OptionSpec::new("properties.bootstrap.servers", "Brokers, as `HOST:PORT,HOST:PORT`. Required."),
    OptionSpec::new("properties.group.id", "The consumer group. `group-offsets` needs one."),
    OptionSpec::new(
        "properties.auto.offset.reset",
        "Where `group-offsets` starts if the group has no offset: `earliest` or `latest`. With `none`, the \
         default, the job fails.",
    ),
    OptionSpec::new("properties.*", "Other [properties of the client](kafka.md#client-settings)."),
    OptionSpec::new("value.format", "The [format](sql-formats.md) of values."),
    OptionSpec::new("value.fields-include", "`EXCEPT_KEY` leaves the key's columns out of the value.")
        .default("ALL"),
    OptionSpec::new("key.format", "The format of keys."),
    OptionSpec::new(
        "key.fields-prefix",
        "A prefix that the key's columns have in the table, but not in messages. Needs `EXCEPT_KEY`.",
    ),
];

const NOT_UPSERT: &[OptionSpec] = &[
    OptionSpec::new("key.fields", "The key's columns, separated by `;`."),
    OptionSpec::new("format", "Short for `value.format`."),
    OptionSpec::new(
        "scan.startup.mode",
        "Where reading starts: `group-offsets`, `earliest-offset`, `latest-offset`, `timestamp` or \
         `specific-offsets`.",
    )
    .default("group-offsets"),
    OptionSpec::new("scan.startup.timestamp-millis", "The start for `timestamp`, in epoch milliseconds."),
    OptionSpec::new(
        "scan.startup.specific-offsets",
        "As in `partition:0,offset:42;partition:1,offset:300`. Other partitions start at the group's \
         offset, or else at their first record.",
    ),
];

const SCAN: &[OptionSpec] = &[
    OptionSpec::new(
        "scan.bounded.mode",
        "Where reading ends: `unbounded`, `latest-offset`, `group-offsets`, `timestamp` or \
         `specific-offsets`.",
    )
    .default("unbounded"),
    OptionSpec::new("scan.bounded.timestamp-millis", "The end for `timestamp`, in epoch milliseconds."),
    OptionSpec::new(
        "scan.bounded.specific-offsets",
        "As in `partition:0,offset:42`. Other partitions are not read.",
    ),
    OptionSpec::new(
        "scan.topic-partition-discovery.interval",
        "Time between looks for new partitions, 5 minutes by default. `0` turns them off.",
    ),
    OptionSpec::new("scan.dead-letter.path", "A file that gets bad messages. Flott's own."),
    OptionSpec::new("scan.parallelism", "Tasks that read. Refused for a topic of changes."),
];

const SINK: &[OptionSpec] = &[
    OptionSpec::new("sink.delivery-guarantee", "`at-least-once`, `exactly-once` or `none`. Unless it is set, `upsert-kafka` waits for checkpoints; see [Guarantees](guarantees.md).")
        .default("at-least-once"),
    OptionSpec::new("sink.transactional-id-prefix", "`exactly-once` needs one that no other sink uses."),
    OptionSpec::new(
        "sink.semantic",
        "The older name of `sink.delivery-guarantee`. With it, the default prefix is made of the table's \
         name and topic.",
    ),
    OptionSpec::new(
        "sink.accept-lost-transactions",
        "Whether a restored job goes on if the brokers have aborted a transaction of its checkpoint. Those \
         rows are lost. Flott's own.",
    )
    .default("false"),
    OptionSpec::new(
        "sink.partitioner",
        "`default` and `round-robin` leave the choice to the producer. With `fixed`, each task writes to \
         one partition.",
    )
    .default("default"),
    OptionSpec::new(
        "sink.pin-partition-count",
        "Whether keys keep their partitions if the topic gains more. By default they do in topics of changes and \
         upserts. Flott's own.",
    ),
    OptionSpec::new("sink.parallelism", "Tasks that write. For changes, more than 1 needs a primary key."),
    OptionSpec::ignored("sink.transaction-naming-strategy"),
];

const UPSERT: &[OptionSpec] = &[
    OptionSpec::ignored("scan.startup.timestamp-millis"),
    OptionSpec::ignored("scan.startup.specific-offsets"),
    OptionSpec::ignored("sink.buffer-flush.max-rows"),
    OptionSpec::ignored("sink.buffer-flush.interval"),
];
