//! `flott sql --check`: all that would stop some scripts, found without running them.
//!
//! A [`DryRun`] is a session whose catalogs and connectors touch nothing outside. It plans each job instead of running
//! it, and puts a stand-in in the place of each object that has an error.

mod catalogs;
mod connectors;
mod definitions;
mod dry_run;
mod excerpts;
mod finding;
mod report;

use std::collections::BTreeMap;

use flott_schema::{ErrorCode, Result};

use self::dry_run::DryRun;
use self::finding::{Finding, Kind};
pub use self::report::Report;
use crate::session::Session;

pub struct Script {
    pub name: String,
    pub text: Result<String>,
}

pub struct Check<'a> {
    pub session: &'a dyn Fn() -> Result<Session>,
    pub variables: &'a BTreeMap<String, String>,
    /// These run in one session, before each of `files`.
    pub common: &'a [Script],
    /// Each is a script of its own, unless it needs what those before it define.
    pub files: &'a [Script],
}

fn unknown_names(findings: &[Finding]) -> usize {
    use ErrorCode::{UnknownCatalog, UnknownDatabase, UnknownFunction, UnknownTable};
    let codes = [UnknownTable, UnknownFunction, UnknownCatalog, UnknownDatabase].map(ErrorCode::name);
    findings.iter().filter(|finding| codes.contains(&finding.code)).count()
}

impl Check<'_> {
    fn start(&self) -> Result<(DryRun, Vec<Finding>, usize)> {
        let mut dry_run = DryRun::new((self.session)()?);
        let (mut findings, mut statements) = (Vec::new(), 0);
        for script in self.common {
            statements += dry_run.script(script, self.variables, false);
            findings.extend(dry_run.findings());
        }
        Ok((dry_run, findings, statements))
    }

    pub fn run(&self) -> Result<Report> {
        let (mut together, mut findings, mut statements) = self.start()?;
        if self.files.is_empty() {
            findings.extend(together.unused_tables());
        }
        let mut replayed = 0;
        for (at, file) in self.files.iter().enumerate() {
            let mut alone = self.start()?.0;
            statements += alone.script(file, self.variables, true);
            let mut own = alone.findings();
            if at > 0 && unknown_names(&own) > 0 {
                for earlier in &self.files[replayed..=at] {
                    together.findings();
                    together.script(earlier, self.variables, true);
                }
                replayed = at + 1;
                let continued = together.findings();
                if unknown_names(&continued) < unknown_names(&own) {
                    let text = "this file was checked as a sequel to those before it; run it with -i or -f for those";
                    own = continued;
                    own.push(Finding::new(Kind::Sequel, &ErrorCode::Caution.error(text), (&file.name, 1, 1)));
                }
            }
            findings.extend(own.into_iter().chain(alone.unused_tables()));
        }
        let names = self.common.iter().chain(self.files).map(|script| script.name.clone()).collect();
        Ok(Report::new(names, statements, findings))
    }
}
