//! SQL expressions with Flink's semantics, evaluated on Arrow columns.
