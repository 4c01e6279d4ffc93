//! Blocking sockets with deadlines and optional TLS.

pub use flott_net::socket::{Socket, is_timeout, lost};
pub use flott_net::ssl::certificates;
pub use flott_net::{Tls, TlsMode};
