//! What the planner needs from a session.

use std::sync::Arc;

use flott_schema::Result;
use flott_syntax::{TableDefinition, ViewDefinition, ast};
use flott_types::connector::TableConnector;

use crate::settings::PlannerSettings;

#[derive(Clone, Copy)]
pub enum Object<'a> {
    Table(&'a TableDefinition),
    View(&'a ViewDefinition),
}

pub trait Catalog {
    fn find(&self, name: &ast::ObjectName) -> Result<Object<'_>>;

    /// The built-in function behind a name from `CREATE FUNCTION`.
    fn function(&self, name: &str) -> Option<&'static str>;
}

pub struct Planner<'a> {
    pub catalog: &'a dyn Catalog,
    pub connectors: &'a [Arc<dyn TableConnector>],
    pub settings: &'a PlannerSettings,
}
