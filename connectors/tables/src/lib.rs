//! Flott's connectors as SQL tables.
