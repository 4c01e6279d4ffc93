//! An open connection and its settings.

use std::collections::HashMap;

use super::literals::Style;
use super::url::Address;
use crate::client::Connection;

pub struct Session {
    pub client: Connection,
    pub address: Address,
    /// What writes have added to `sql_mode`.
    pub modes: &'static [&'static str],
    /// The character set and collation of lookup keys, by table and column.
    pub collations: HashMap<(String, String), Option<(String, String)>>,
}

impl Session {
    pub fn style(&self) -> Style {
        Style {
            zone: self.address.reading.zone,
            offset: self.client.fixed_offset(),
            has_escapes: self.client.has_escapes(),
        }
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        self.client.quit();
    }
}
