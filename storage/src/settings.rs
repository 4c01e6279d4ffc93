//! How this process reaches what is not in its file system.

use flott_hadoop::hdfs;
use flott_hadoop::kerberos::Login;
use flott_schema::Result;
use flott_schema::config::Configuration;
use flott_schema::config::options::{HADOOP_CONF_DIR, KERBEROS_KEYTAB, KERBEROS_PRINCIPAL};

use crate::s3;

/// In front of properties that go to Hadoop, as in Flink.
const HADOOP: &str = "flink.hadoop.";

/// Keys of a configuration that say how storage is reached, with their values, secrets included: for processes that this one starts.
pub fn keys_of(configuration: &Configuration) -> Vec<(String, String)> {
    configuration.flattened().into_iter().filter(|(key, _)| is_key(key)).collect()
}

/// Whether the key says how storage is reached.
pub fn is_key(key: &str) -> bool {
    s3::settings::is_key(key)
        || key.starts_with(HADOOP)
        || is_folder(key)
        || [KERBEROS_KEYTAB.key(), KERBEROS_PRINCIPAL.key()].contains(&key)
}

/// Whether the key names the folder of Hadoop's files; the second one is its name in Flink's settings for YARN.
pub fn is_folder(key: &str) -> bool {
    key == HADOOP_CONF_DIR.key() || key == "env.yarn.conf.dir"
}

/// Sets how this process reaches storage from now on; of what there is no word, that stays.
pub fn configure(pairs: &[(String, String)]) -> Result<()> {
    s3::settings::configure(pairs)?;
    let folder = pairs.iter().find(|(key, _)| is_folder(key));
    let properties = pairs.iter().filter_map(|(key, value)| Some((key.strip_prefix(HADOOP)?, value)));
    let settings = hdfs::Settings {
        login: Login::of(pairs),
        folder: folder.map(|(_, folder)| folder.into()),
        properties: properties.map(|(key, value)| (key.to_string(), value.clone())).collect(),
    };
    if settings != hdfs::Settings::default() {
        hdfs::configure(settings);
    }
    Ok(())
}
