//! The applications in `examples/apps`.

mod alerts;
mod board;
mod product_search;
mod warehouse;

use std::net::SocketAddr;
use std::process::Command;

use crate::process::{Started, flott_path, root};

/// Stops the application also if the test fails, since its database is in another process group.
struct Running(Option<Started>);

impl Running {
    /// Without its feed. Returns when the page is up.
    fn start(name: &str, page: SocketAddr, servers: &[(&str, String)]) -> Self {
        let mut command = Command::new(root().join(format!("examples/apps/{name}/run.sh")));
        command.env("FLOTT_BIN", flott_path()).env("RATE", "0").env("PAGE_PORT", page.port().to_string());
        let running = Running(Some(Started::new(command.envs(servers.to_vec()))));
        running.line_with(&format!("http://{page}"));
        running
    }

    fn line_with(&self, text: &str) -> String {
        let started = self.0.as_ref().unwrap();
        std::iter::repeat_with(|| started.next_line()).find(|line| line.contains(text)).unwrap()
    }

    fn interrupt(&mut self) -> Option<crate::process::Ended> {
        self.0.take().inspect(|started| started.signal_group(libc::SIGINT)).map(Started::wait)
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(ended) = self.interrupt() {
            eprintln!("{ended:?}");
        }
    }
}

fn get(page: SocketAddr, path: &str) -> String {
    let agent = ureq::Agent::config_builder().proxy(None).build().new_agent();
    agent.get(format!("http://{page}{path}")).call().unwrap().body_mut().read_to_string().unwrap()
}
