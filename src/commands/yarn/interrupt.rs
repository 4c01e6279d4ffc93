//! Ctrl-C and SIGTERM while a cluster starts or is watched: the cluster is to end first.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use flott::{Error, ErrorKind, Result};

/// Tells whether somebody wants this command to end. Whoever insists has it end at once.
#[derive(Clone)]
pub(super) struct Interrupt(Arc<AtomicBool>);

impl Interrupt {
    /// Listens from now on, in place of the default action.
    pub(super) fn listen() -> Result<Self> {
        let flag = Arc::new(AtomicBool::new(false));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let entered = runtime.enter();
        let mut signals = flott_host::EndSignals::listen()?;
        drop(entered);
        let raised = flag.clone();
        let body = move || {
            runtime.block_on(async {
                loop {
                    signals.next().await;
                    if raised.swap(true, Ordering::Relaxed) {
                        std::process::exit(130);
                    }
                }
            });
        };
        std::thread::Builder::new().name("flott-signals".into()).spawn(body)?;
        Ok(Interrupt(flag))
    }

    /// Whether a signal has come.
    pub(super) fn has_come(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }

    /// An error when a signal has come.
    pub(super) fn check(&self) -> Result<()> {
        match self.has_come() {
            true => Err(Error::new(ErrorKind::Cancelled, "interrupted")),
            false => Ok(()),
        }
    }
}
