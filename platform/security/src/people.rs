//! Users and their roles.
//!
//! The users file has one line per user: name, role, token hash. Tokens are 256 random bits, so a plain
//! SHA-256 cannot be reversed. The file is reloaded when it changes.

use std::fmt;
use std::path::{Path, PathBuf};
use std::str::FromStr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use flott_schema::config::{Configuration, options};
use flott_schema::encoding::hex;
use flott_schema::{Error, Result};
use sha2::{Digest, Sha256};

use crate::credentials::{Stamp, stamp};
use crate::issue::new_secret;

/// How often the file is checked for changes while requests arrive.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// Token prefix, so that secret scanners can recognise leaked tokens.
const PREFIX: &str = "flott_";
/// Hash prefix.
const HASH: &str = "sha256:";

/// A user's permissions. Each role includes the ones listed before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Read what the REST API shows, but no data: no rows, logs or texts of failures.
    See,
    /// Use the SQL gateway's tables, and files in its allowed folders.
    Sql,
    /// Start, stop and change jobs. Job programs run as the workers' OS user.
    Operate,
    /// Change the cluster itself.
    Administer,
}

impl Role {
    /// All roles.
    pub const ALL: [Role; 4] = [Role::See, Role::Sql, Role::Operate, Role::Administer];
}

impl fmt::Display for Role {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Role::See => "see",
            Role::Sql => "sql",
            Role::Operate => "operate",
            Role::Administer => "administer",
        })
    }
}

impl FromStr for Role {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self> {
        let found = Role::ALL.into_iter().find(|role| role.to_string() == text);
        found.ok_or_else(|| {
            Error::configuration(format!("'{text}' is not a role: see, sql, operate or administer"))
        })
    }
}

/// An authenticated user.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Person {
    pub name: String,
    pub role: Role,
}

#[derive(Clone, Debug, PartialEq, Eq)]
struct PersonEntry {
    person: Person,
    hash: String,
}

/// The users of a cluster. Cheap to clone.
#[derive(Clone, Debug)]
pub struct People(Arc<PeopleFile>);

#[derive(Debug)]
struct PeopleFile {
    path: PathBuf,
    state: Mutex<LoadedPeople>,
}

#[derive(Debug)]
struct LoadedPeople {
    entries: Arc<[PersonEntry]>,
    stamp: Stamp,
    looked: Instant,
}

impl People {
    /// Loads the configured users file, if any.
    pub fn from_configuration(configuration: &Configuration) -> Result<Option<Self>> {
        let Some(path) = configuration.get(&options::COORDINATOR_USERS_FILE)? else { return Ok(None) };
        let people = People::open(Path::new(&path));
        people.map(Some).map_err(|error| error.at(options::COORDINATOR_USERS_FILE.key()))
    }

    /// Loads a users file.
    pub fn open(path: &Path) -> Result<Self> {
        let stamp = stamp(path);
        let state = LoadedPeople { entries: read(path)?.into(), stamp, looked: Instant::now() };
        Ok(People(Arc::new(PeopleFile { path: path.to_path_buf(), state: Mutex::new(state) })))
    }

    /// The owner of a token.
    pub fn who(&self, token: &str) -> Option<Person> {
        let hash = hash(token.trim());
        let found = self.entries().iter().find(|entry| entry.hash == hash)?.person.clone();
        Some(found)
    }

    /// The file's current entries, or the previous ones if it is unreadable.
    fn entries(&self) -> Arc<[PersonEntry]> {
        // The state is always consistent, even if the lock is poisoned.
        let mut state = self.0.state.lock().unwrap_or_else(PoisonError::into_inner);
        if state.looked.elapsed() >= LOOK_EVERY {
            state.looked = Instant::now();
            let now = stamp(&self.0.path);
            if now != state.stamp {
                state.stamp = now;
                match read(&self.0.path) {
                    Ok(entries) => state.entries = entries.into(),
                    Err(error) => {
                        tracing::warn!(%error, "the users file was rejected; keeping the previous users")
                    }
                }
            }
        }
        state.entries.clone()
    }
}

/// Creates a token for a user. Takes the file's contents as `text`, and returns the updated contents and the
/// token, which is not stored anywhere.
pub fn add(text: &str, name: &str, role: Role) -> Result<(String, String)> {
    let is_good = |c: char| c.is_ascii_alphanumeric() || "-_.@".contains(c);
    if name.is_empty() || !name.chars().all(is_good) {
        return Err(Error::configuration(format!(
            "'{name}' is not a valid name: use letters, digits and -_.@"
        )));
    }
    if parse(text)?.iter().any(|entry| entry.person.name == name) {
        return Err(Error::configuration(format!("{name} already has a token"))
            .with_remedy("remove it first (--remove)"));
    }
    let token = format!("{PREFIX}{}", new_secret()?);
    let gap = if text.is_empty() || text.ends_with('\n') { "" } else { "\n" };
    Ok((format!("{text}{gap}{name} {role} {}\n", hash(&token)), token))
}

/// Returns the file's contents without the given user.
pub fn remove(text: &str, name: &str) -> Result<String> {
    parse(text)?;
    let is_other = |line: &&str| line.split_whitespace().next() != Some(name);
    let left: String = text.lines().filter(is_other).map(|line| format!("{line}\n")).collect();
    match left.lines().count() == text.lines().count() {
        true => Err(Error::configuration(format!("there is no user '{name}'"))),
        false => Ok(left),
    }
}

fn read(path: &Path) -> Result<Vec<PersonEntry>> {
    let text = std::fs::read_to_string(path).map_err(|error| Error::io(path.display(), error))?;
    parse(&text).map_err(|error| error.at(path.display().to_string()))
}

fn parse(text: &str) -> Result<Vec<PersonEntry>> {
    let lines = text.lines().enumerate().map(|(number, line)| (number + 1, line.trim()));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with('#'));
    let entries = lines.map(|(number, line)| {
        let words: Vec<&str> = line.split_whitespace().collect();
        let [name, role, hash] = words[..] else {
            // Do not quote the line: someone may have pasted a token into it.
            let text = format!(
                "line {number} is not 'NAME ROLE {HASH}...'; `flott cluster token` writes such lines"
            );
            return Err(Error::configuration(text));
        };
        let digits = hash.strip_prefix(HASH).unwrap_or_default();
        if digits.len() != 64 || !digits.bytes().all(|digit| digit.is_ascii_hexdigit()) {
            return Err(Error::configuration(format!("line {number} has no hash after the role")));
        }
        let role = role.parse().map_err(|error: Error| error.at(format!("line {number}")))?;
        Ok(PersonEntry { person: Person { name: name.into(), role }, hash: hash.to_lowercase() })
    });
    entries.collect()
}

fn hash(token: &str) -> String {
    format!("{HASH}{}", hex(&Sha256::digest(token.as_bytes())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_known_by_its_hash_and_stands_nowhere() {
        let (text, ada) = add("# people\n", "ada", Role::Operate).unwrap();
        let (text, bob) = add(&text, "bob", Role::See).unwrap();
        assert!(!text.contains(&ada) && !text.contains(&ada[PREFIX.len()..]), "{text}");
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), &text).unwrap();
        let people = People::open(file.path()).unwrap();
        assert_eq!(people.who(&ada), Some(Person { name: "ada".into(), role: Role::Operate }));
        assert_eq!(people.who(&bob).unwrap().role, Role::See);
        for other in ["", "ada", &ada[1..], &hash(&ada)] {
            assert_eq!(people.who(other), None, "{other}");
        }
        assert!(add(&text, "ada", Role::See).is_err() && add(&text, "a b", Role::See).is_err());
    }

    #[test]
    fn who_is_taken_away_is_nobody_a_moment_later() {
        let (text, ada) = add("", "ada", Role::Administer).unwrap();
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), &text).unwrap();
        let people = People::open(file.path()).unwrap();
        assert!(people.who(&ada).is_some());
        std::fs::write(file.path(), remove(&text, "ada").unwrap()).unwrap();
        let began = Instant::now();
        while people.who(&ada).is_some() {
            assert!(began.elapsed() < Duration::from_secs(30), "the token is good for ever");
            std::thread::sleep(Duration::from_millis(20));
        }
        assert!(remove(&text, "bob").is_err());
    }

    #[test]
    fn a_line_that_cannot_be_read_is_named_and_not_shown() {
        let hash = hash("x");
        for (text, wanted) in [
            ("ada see my-own-token", "line 1"),
            ("\nada", "line 2"),
            (&format!("ada watch {hash}"), "see, sql, operate or administer"),
        ] {
            let error = parse(text).unwrap_err().to_string();
            assert!(error.contains(wanted) && !error.contains("my-own-token"), "{error}");
        }
        assert!(Role::See < Role::Operate && Role::Operate < Role::Administer);
    }
}
