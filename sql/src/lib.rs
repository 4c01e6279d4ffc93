//! Flink SQL on Flott: sessions and the `flott sql` shell.
