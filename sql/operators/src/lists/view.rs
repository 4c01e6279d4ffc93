//! The rows of lists in a snapshot.

use flott_schema::Result;

use super::chain::{entries_of, put_key};
use super::format::{Entry, Head, NEXT, NO_PAGE, UNSTAMPED, entries, word};
use crate::view::{KeyGroup, Visit};

/// Visits the live rows in a table of lists, each with its key.
pub fn stored_rows(group: &KeyGroup<'_>, table: &str, visit: Visit<'_>) -> Result<()> {
    let (pages, horizon_ms) = (format!("{table}.pages"), group.horizon_ms(table)?);
    let since_ms = group.maximum(&format!("{pages}.numbers"), 1)?.unwrap_or(UNSTAMPED);
    let is_live = |entry: &Entry<'_>| {
        entry.stamp.max(since_ms) == UNSTAMPED || Some(entry.stamp.max(since_ms)) > horizon_ms
    };
    group.records(table, &mut |key, list| {
        let Some(head) = Head::of(list) else {
            return entries(list).filter(is_live).try_for_each(|entry| visit(key, entry.item));
        };
        let mut next = head.front;
        while next != NO_PAGE {
            let mut page_key = Vec::new();
            put_key(head.id, next.into(), &mut page_key);
            let page = group.record(&pages, &page_key)?;
            entries_of(&head, &page).filter(is_live).try_for_each(|entry| visit(key, entry.item))?;
            next = if page.is_empty() { NO_PAGE } else { word(&page, NEXT) };
        }
        Ok(())
    })
}
