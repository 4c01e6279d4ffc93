//! Flott's relational operators over columnar changelogs.
