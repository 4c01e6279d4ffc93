//! Parsing, as the planner and the shell see it.
