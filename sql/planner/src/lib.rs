//! Plans SQL queries as Flott jobs.
