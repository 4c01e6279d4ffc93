//! Locates a Hadoop cluster's services as Hadoop's own clients do: from `core-site.xml`, `hdfs-site.xml` and
//! `yarn-site.xml`.
//!
//! Contents: [`Site`], the properties with `${...}` expansion and Hadoop's defaults; `addresses`, for
//! ResourceManagers and NameNodes; `xml`, the file format. Not allowed here: a connection.

mod addresses;
mod xml;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::time::Duration;

use flott_schema::{Error, Result};

pub use addresses::{FileSystem, Manager, OTHER_FILE_SYSTEMS};

/// Names a PEM file; the default is the host's authorities.
pub(crate) const TRUSTSTORE: &str = "ssl.client.truststore.location";

/// Later files override earlier ones.
const FILES: [&str; 3] = ["core-site.xml", "hdfs-site.xml", "yarn-site.xml"];

/// Where distributions put the folder.
const USUAL_FOLDER: &str = "/etc/hadoop/conf";

/// Defaults, as in Hadoop's `core-default.xml`, `hdfs-default.xml` and `yarn-default.xml`.
const DEFAULTS: &[(&str, &str)] = &[
    ("fs.defaultFS", "file:///"),
    ("hadoop.security.authentication", "simple"),
    ("yarn.resourcemanager.hostname", "0.0.0.0"),
];

/// Maximum substitutions per value; more indicate a cycle.
const VARIABLES_MAX: usize = 20;

/// The properties of a Hadoop cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Site {
    properties: BTreeMap<String, String>,
    /// The calling user.
    user: String,
}

impl Site {
    /// Finds the configuration folder from the environment, as Hadoop's and Flink's scripts do.
    pub fn folder_of_environment(variable: impl Fn(&str) -> Option<String>) -> Result<PathBuf> {
        let set = |name: &str| variable(name).filter(|path| !path.is_empty()).map(PathBuf::from);
        let of_home = || set("HADOOP_HOME").map(|home| home.join("etc/hadoop"));
        let usual = || Some(PathBuf::from(USUAL_FOLDER)).filter(|folder| folder.is_dir());
        let found = set("YARN_CONF_DIR").or_else(|| set("HADOOP_CONF_DIR")).or_else(of_home).or_else(usual);
        found.ok_or_else(|| {
            Error::configuration(
                "no Hadoop cluster is configured: set HADOOP_CONF_DIR to the folder with yarn-site.xml and core-site.xml",
            )
        })
    }

    /// Reads the files of `folder`. `more` overrides them, for example with user settings.
    pub fn read(folder: &Path, user: &str, more: impl IntoIterator<Item = (String, String)>) -> Result<Self> {
        let files = FILES.map(|name| folder.join(name));
        if !files.iter().any(|file| file.is_file()) {
            return Err(Error::configuration(format!(
                "{}: there is no yarn-site.xml and no core-site.xml; HADOOP_CONF_DIR names the folder that has them",
                folder.display()
            )));
        }
        Self::read_files(&files, user, more)
    }

    /// Reads those of `files` that exist, such as a `hbase-site.xml`. Later ones override earlier ones, and `more` all.
    pub fn read_files(
        files: &[PathBuf],
        user: &str,
        more: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self> {
        let (mut properties, mut finals) = (BTreeMap::new(), BTreeSet::new());
        for file in files.iter().filter(|file| file.is_file()) {
            xml::read(file, &mut properties, &mut finals)?;
        }
        properties.extend(more);
        Ok(Site { properties, user: user.into() })
    }

    /// A site with only these properties.
    pub fn of(user: &str, properties: impl IntoIterator<Item = (String, String)>) -> Self {
        Site { properties: properties.into_iter().collect(), user: user.into() }
    }

    /// The value of a property, or Hadoop's default.
    pub fn get(&self, key: &str) -> Result<Option<String>> {
        let Some(mut value) = self.raw(key) else { return Ok(None) };
        for _ in 0..VARIABLES_MAX {
            let Some((start, end)) = variable(&value) else { return Ok(Some(value)) };
            let name = &value[start + 2..end];
            let Some(replaced) = self.value_of(name) else {
                return Err(Error::configuration(format!(
                    "{key} in the Hadoop configuration refers to {name}, which is not set"
                )));
            };
            value.replace_range(start..=end, &replaced);
        }
        Err(Error::configuration(format!("{key} in the Hadoop configuration refers to itself")))
    }

    /// Whether a property is `true`.
    pub fn is_true(&self, key: &str) -> Result<bool> {
        Ok(self.get(key)?.is_some_and(|value| value.trim().eq_ignore_ascii_case("true")))
    }

    /// A duration in Hadoop's syntax: `30s`, `500ms`; a bare number means milliseconds.
    pub fn duration(&self, key: &str) -> Result<Option<Duration>> {
        let Some(text) = self.get(key)? else { return Ok(None) };
        let text = text.trim();
        let (number, unit) = text.split_at(text.find(|it: char| !it.is_ascii_digit()).unwrap_or(text.len()));
        let ms = match unit.trim() {
            "" | "ms" => Some(1),
            "s" => Some(1_000),
            "m" => Some(60_000),
            "h" => Some(3_600_000),
            _ => None,
        };
        let ms = ms.and_then(|ms: u64| number.parse::<u64>().ok()?.checked_mul(ms));
        ms.map(|ms| Some(Duration::from_millis(ms))).ok_or_else(|| {
            Error::configuration(format!("{key} in the Hadoop configuration is '{text}'"))
                .with_remedy("write it like 30s")
        })
    }

    /// The properties that are set.
    fn keys(&self) -> impl Iterator<Item = &str> {
        self.properties.keys().map(String::as_str)
    }

    fn raw(&self, key: &str) -> Option<String> {
        let default =
            || DEFAULTS.iter().find(|(name, _)| *name == key).map(|(_, value)| (*value).to_string());
        self.properties.get(key).cloned().or_else(default)
    }

    /// `${env.NAME}` and `${env.NAME:-default}` are environment variables, as in Hadoop.
    fn value_of(&self, name: &str) -> Option<String> {
        if let Some(variable) = name.strip_prefix("env.") {
            let (variable, default) = match variable.split_once('-') {
                Some((variable, default)) => (variable.trim_end_matches(':'), Some(default.to_string())),
                None => (variable, None),
            };
            return std::env::var(variable).ok().filter(|value| !value.is_empty()).or(default);
        }
        if name == "user.name" {
            return Some(self.user.clone());
        }
        self.raw(name)
    }
}

/// Where the first `${...}` begins and ends.
fn variable(value: &str) -> Option<(usize, usize)> {
    let start = value.find("${")?;
    Some((start, start + value[start..].find('}')?))
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn site(pairs: &[(&str, &str)]) -> Site {
        let properties = pairs.iter().map(|(key, value)| (key.to_string(), value.to_string())).collect();
        Site { properties, user: "ann".into() }
    }

    #[test]
    fn variables_are_replaced_by_other_properties_defaults_and_the_environment() {
        let site = site(&[
            ("a", "${b}/${user.name}"),
            ("b", "<${c}>"),
            ("c", "1"),
            ("d", "${yarn.resourcemanager.hostname}"),
            ("e", "${env.FLOTT_NO_SUCH:-x}"),
            ("round", "${round}"),
            ("lost", "${nowhere}"),
        ]);
        let get = |key: &str| site.get(key).map(Option::unwrap_or_default);
        assert_eq!(get("a").unwrap(), "<1>/ann");
        assert_eq!(get("d").unwrap(), "0.0.0.0");
        assert_eq!(get("e").unwrap(), "x");
        assert!(get("round").unwrap_err().to_string().contains("refers to itself"));
        assert!(get("lost").unwrap_err().to_string().contains("refers to nowhere"));
        assert_eq!(site.get("other").unwrap(), None);
    }

    #[test]
    fn times_have_hadoops_units() {
        let site = site(&[("a", "30s"), ("b", "500"), ("c", "2 m"), ("d", "soon")]);
        let seconds = |key: &str| site.duration(key).unwrap().map(|time| time.as_secs_f64());
        assert_eq!(
            [seconds("a"), seconds("b"), seconds("c"), seconds("e")],
            [Some(30.), Some(0.5), Some(120.), None]
        );
        assert!(site.duration("d").unwrap_err().to_string().contains("d in the Hadoop configuration"));
    }

    #[test]
    fn the_folder_is_the_one_that_hadoops_scripts_take() {
        let folder = |pairs: &[(&str, &str)]| {
            let pairs: BTreeMap<_, _> = pairs.iter().copied().collect();
            Site::folder_of_environment(|name| pairs.get(name).map(ToString::to_string))
        };
        assert_eq!(folder(&[("HADOOP_CONF_DIR", "/a"), ("HADOOP_HOME", "/b")]).unwrap(), Path::new("/a"));
        assert_eq!(
            folder(&[("HADOOP_CONF_DIR", ""), ("HADOOP_HOME", "/b")]).unwrap(),
            Path::new("/b/etc/hadoop")
        );
        if !Path::new(USUAL_FOLDER).is_dir() {
            assert!(folder(&[]).unwrap_err().to_string().contains("set HADOOP_CONF_DIR"));
        }
    }

    #[test]
    fn a_folder_without_files_is_named() {
        let folder = tempfile::tempdir().unwrap();
        let error = Site::read(folder.path(), "ann", []).unwrap_err().to_string();
        assert!(
            error.contains(folder.path().to_str().unwrap()) && error.contains("yarn-site.xml"),
            "{error}"
        );
    }

    #[test]
    fn later_files_and_what_is_said_go_over_earlier_ones_unless_they_are_final() {
        let folder = tempfile::tempdir().unwrap();
        let write = |name: &str, text: &str| std::fs::write(folder.path().join(name), text).unwrap();
        let property = |name: &str, value: &str, more: &str| {
            format!("<property><name>{name}</name><value>{value}</value>{more}</property>")
        };
        write(
            "core-site.xml",
            &format!(
                "<?xml version=\"1.0\"?><!-- ours --><configuration>{}{}{}</configuration>",
                property("a", "1", "<description>one &amp; only</description>"),
                property("b", " x &lt; y\n", ""),
                property("c", "kept", "<final>true</final>")
            ),
        );
        write(
            "yarn-site.xml",
            &format!(
                "<configuration>{}{}</configuration>",
                property("a", "2", ""),
                property("c", "lost", "")
            ),
        );
        let site = Site::read(folder.path(), "ann", [("d".into(), "4".into())]).unwrap();
        let get = |key: &str| site.get(key).unwrap().unwrap();
        assert_eq!([get("a"), get("b"), get("c"), get("d")], ["2", "x < y", "kept", "4"]);
        write("yarn-site.xml", "<configuration><property>");
        let error = Site::read(folder.path(), "ann", []).unwrap_err().to_string();
        assert!(error.contains("yarn-site.xml"), "{error}");
    }
}
