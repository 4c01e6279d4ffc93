//! The client of the SASL mechanism GSSAPI (RFC 4752). The caller carries its messages.

use flott_schema::{Error, ErrorKind, Result};

use super::Login;
use super::gssapi::Context;

/// The largest message that the protocol lets a client offer to take.
const RECEIVE_BYTES_MAX: [u8; 3] = [0xff; 3];

/// What a session does to messages after the login, from the weakest to the strongest. The values are the protocol's bits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Protection {
    /// `auth`: nothing.
    Authentication = 1,
    /// `auth-int`: they are signed.
    Integrity = 2,
    /// `auth-conf`: they are encrypted too.
    Privacy = 4,
}

impl Protection {
    pub const ALL: [Protection; 3] = [Self::Authentication, Self::Integrity, Self::Privacy];

    /// Takes Hadoop's names and those of SASL.
    pub fn parse(name: &str) -> Option<Self> {
        match name.trim().to_ascii_lowercase().as_str() {
            "authentication" | "auth" => Some(Self::Authentication),
            "integrity" | "auth-int" => Some(Self::Integrity),
            "privacy" | "auth-conf" => Some(Self::Privacy),
            _ => None,
        }
    }
}

/// A login to one server, and then the session with it.
///
/// Send the token of [`start`](Self::start). Then [`answer`](Self::answer) each challenge, also with an empty message, until
/// the login [is complete](Self::is_complete).
pub struct Sasl {
    context: Context,
    server: String,
    weakest: Protection,
    agreed: Option<Protection>,
}

impl Sasl {
    pub const MECHANISM: &'static str = "GSSAPI";

    /// Gets a ticket for `principal`, such as `hive/_HOST@REALM`, where `_HOST` stands for `host`. Returns the first token too.
    /// The session gets the strongest protection that the server offers, and at least `weakest`.
    pub fn start(login: &Login, principal: &str, host: &str, weakest: Protection) -> Result<(Sasl, Vec<u8>)> {
        let server = principal.trim().replace("/_HOST", &format!("/{}", host.to_lowercase()));
        let mut is_away = false;
        let started = login.with_tickets(&server, |principal, store| {
            let context = Context::new(principal, store, &server);
            let started = context.and_then(|mut context| Ok((context.step(&[])?, context)));
            started.inspect_err(|reason| is_away = reason.contains("Cannot contact any KDC"))
        });
        let (token, context) = started
            .map_err(|error| if is_away { Error::new(ErrorKind::Io, error.message()) } else { error })?;
        Ok((Sasl { context, server, weakest, agreed: None }, token))
    }

    /// The next message for the server.
    pub fn answer(&mut self, challenge: &[u8]) -> Result<Vec<u8>> {
        let answer =
            if self.context.is_established { self.agree(challenge) } else { self.context.step(challenge) };
        answer.map_err(|reason| {
            Error::configuration(format!("Kerberos login for {} failed: {reason}", self.server))
        })
    }

    fn agree(&mut self, challenge: &[u8]) -> Result<Vec<u8>, String> {
        if self.is_complete() {
            return Err("the server goes on after the last step".into());
        }
        // The server's size limit is not kept: servers in Java take larger tokens too.
        let (protection, _) = choose(&self.context.open(challenge, false)?, self.weakest)?;
        let [a, b, c] = if protection == Protection::Authentication { [0; 3] } else { RECEIVE_BYTES_MAX };
        let answer = self.context.seal(&[protection as u8, a, b, c], false)?;
        self.agreed = Some(protection);
        Ok(answer)
    }

    /// Whether the last answer has been made.
    pub fn is_complete(&self) -> bool {
        self.agreed.is_some()
    }

    /// Whether messages must go through [`seal`](Self::seal) and [`open`](Self::open).
    pub fn is_sealed(&self) -> bool {
        self.agreed.is_some_and(|protection| protection > Protection::Authentication)
    }

    /// The token that carries a message: `wrap` in Java.
    pub fn seal(&mut self, message: &[u8]) -> Result<Vec<u8>> {
        self.context.seal(message, self.is_secret()).map_err(|reason| self.broken(&reason))
    }

    /// The message in a token: `unwrap` in Java.
    pub fn open(&mut self, token: &[u8]) -> Result<Vec<u8>> {
        self.context.open(token, self.is_secret()).map_err(|reason| self.broken(&reason))
    }

    fn is_secret(&self) -> bool {
        matches!(self.agreed, Some(Protection::Privacy))
    }

    /// A new connection cures it, as when the ticket has expired.
    fn broken(&self, reason: &str) -> Error {
        Error::new(ErrorKind::Io, format!("the Kerberos session with {} is broken: {reason}", self.server))
    }
}

/// An offer is the bits of the server's protections, and its largest token.
fn choose(offer: &[u8], weakest: Protection) -> Result<(Protection, usize), String> {
    let &[bits, a, b, c] = offer else { return Err("the server's offer is not 4 bytes long".into()) };
    match Protection::ALL.into_iter().rfind(|protection| bits & *protection as u8 != 0) {
        Some(strongest) if strongest >= weakest => Ok((strongest, u32::from_be_bytes([0, a, b, c]) as usize)),
        _ => Err(format!(
            "the server does not offer the protection {weakest:?}; configure the same on both sides"
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::Protection::*;
    use super::*;

    #[test]
    fn the_strongest_protection_is_chosen_and_none_below_the_wanted_one() {
        assert_eq!(choose(&[7, 1, 0, 0], Authentication), Ok((Privacy, 65_536)));
        assert_eq!(choose(&[3, 0, 0, 9], Integrity), Ok((Integrity, 9)));
        assert_eq!(choose(&[1, 0, 0, 0], Authentication), Ok((Authentication, 0)));
        assert!(choose(&[3, 0, 0, 9], Privacy).unwrap_err().contains("Privacy"));
        assert!(choose(&[8, 0, 0, 0], Authentication).is_err() && choose(&[1], Authentication).is_err());
    }
}
