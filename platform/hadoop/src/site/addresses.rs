//! The configured addresses of the services that Flott calls.

use std::net::{SocketAddr, ToSocketAddrs};

use flott_schema::{Error, Result};
use serde::{Deserialize, Serialize};

use super::Site;

const WEB_PORT: u16 = 8088;
const HTTPS_PORT: u16 = 8090;
const SCHEDULER_PORT: u16 = 8030;
const NAME_NODE_WEB_PORT: u16 = 9870;
const NAME_NODE_HTTPS_PORT: u16 = 9871;
const NAME_NODE_PORT: u16 = 8020;

/// Hadoop's property for the file systems that containers need tokens for.
pub const OTHER_FILE_SYSTEMS: &str = "mapreduce.job.hdfs-servers";

/// The wildcard address.
const ANY: &str = "0.0.0.0";

/// One of the ResourceManagers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manager {
    /// `host:port` of its web UI and REST API.
    pub web: String,
    /// `host:port` that application masters call.
    pub scheduler: String,
}

/// The file system of the cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSystem {
    /// The part between `hdfs://` and the path: a NameNode or a nameservice.
    pub authority: String,
    /// `host:port` of the REST API of each NameNode.
    pub web: Vec<String>,
}

impl Site {
    /// Rejects a cluster that Flott does not support.
    pub fn check(&self) -> Result<()> {
        let protection = self.list("hadoop.rpc.protection")?;
        if protection.is_empty()
            || protection.iter().any(|level| level.eq_ignore_ascii_case("authentication"))
        {
            return Ok(());
        }
        Err(Error::configuration("hadoop.rpc.protection asks for signed or encrypted RPC, which Flott's application master does not \
             support")
            .with_remedy("add authentication to that list"))
    }

    /// Whether callers must authenticate.
    pub fn is_secure(&self) -> Result<bool> {
        let authentication = self.get("hadoop.security.authentication")?.unwrap_or_default();
        Ok(!authentication.trim().eq_ignore_ascii_case("simple"))
    }

    /// Whether HDFS or YARN is called over HTTPS.
    pub(crate) fn has_https(&self) -> Result<bool> {
        Ok(self.is_https("dfs.http.policy")? || self.is_https("yarn.http.policy")?)
    }

    fn is_https(&self, key: &str) -> Result<bool> {
        Ok(self.get(key)?.is_some_and(|policy| policy.trim().eq_ignore_ascii_case("HTTPS_ONLY")))
    }

    /// The principal of the ResourceManager, which renews the tokens of applications.
    pub fn token_renewer(&self) -> Result<String> {
        const KEY: &str = "yarn.resourcemanager.principal";
        let principal = self.get(KEY)?.ok_or_else(|| {
            Error::configuration(format!("the cluster asks for Kerberos, and yarn-site.xml has no {KEY}"))
        })?;
        let host = self.managers()?.first().map(|manager| host_of(&manager.scheduler).to_lowercase());
        Ok(principal.trim().replace("_HOST", &host.unwrap_or_default()))
    }

    /// The name under which Java's clients look for the token of a file system.
    pub fn token_service(&self, authority: &str) -> Result<String> {
        if !self.list(&format!("dfs.ha.namenodes.{authority}"))?.is_empty() {
            return Ok(format!("ha-hdfs:{authority}"));
        }
        let address = with_host(Some(authority), ANY, NAME_NODE_PORT);
        if self.get("hadoop.security.token.service.use_ip")?.is_some_and(|by_ip| by_ip.trim() == "false") {
            return Ok(address.to_lowercase());
        }
        let found = address
            .to_socket_addrs()
            .map_err(|error| Error::io(&address, error))?
            .min_by_key(SocketAddr::is_ipv6);
        Ok(found.map_or(address, |found| found.to_string()))
    }

    /// The ResourceManagers, of which one is active.
    pub fn managers(&self) -> Result<Vec<Manager>> {
        let ids = match self.is_true("yarn.resourcemanager.ha.enabled")? {
            true => self.list("yarn.resourcemanager.ha.rm-ids")?,
            false => Vec::new(),
        };
        let suffixes: Vec<String> = match ids.is_empty() {
            true => vec![String::new()],
            false => ids.iter().map(|id| format!(".{id}")).collect(),
        };
        let manager = |suffix: &String| {
            let host = self.get(&format!("yarn.resourcemanager.hostname{suffix}"))?;
            let host = host.unwrap_or_else(|| ANY.into());
            let address = |part: &str, port: u16| -> Result<String> {
                let named = self.get(&format!("yarn.resourcemanager.{part}{suffix}"))?;
                Ok(with_host(named.as_deref(), &host, port))
            };
            Ok(Manager {
                web: match self.is_https("yarn.http.policy")? {
                    true => format!("https://{}", address("webapp.https.address", HTTPS_PORT)?),
                    false => address("webapp.address", WEB_PORT)?,
                },
                scheduler: address("scheduler.address", SCHEDULER_PORT)?,
            })
        };
        suffixes.iter().map(manager).collect()
    }

    /// The default file system, which also stores programs.
    pub fn file_system(&self) -> Result<FileSystem> {
        let uri = self.get("fs.defaultFS")?.unwrap_or_default();
        let authority = uri.trim().strip_prefix("hdfs://").map(|rest| rest.trim_end_matches('/').to_string());
        let Some(authority) = authority.filter(|authority| !authority.is_empty()) else {
            return Err(Error::configuration(format!(
                "fs.defaultFS in core-site.xml is '{uri}'; it has to name HDFS, such as hdfs://namenode:8020"
            )));
        };
        self.file_system_of(&authority)
    }

    /// The file systems in [`OTHER_FILE_SYSTEMS`], without the default one.
    pub fn other_file_systems(&self) -> Result<Vec<FileSystem>> {
        let (default, mut others) = (self.file_system()?, Vec::new());
        for uri in self.list(OTHER_FILE_SYSTEMS)? {
            let authority =
                uri.strip_prefix("hdfs://").and_then(|rest| rest.split('/').next()).ok_or_else(|| {
                    Error::configuration(format!("{OTHER_FILE_SYSTEMS} has '{uri}'"))
                        .with_remedy("list file systems like hdfs://one:8020,hdfs://other")
                })?;
            if !authority.is_empty() && authority != default.authority {
                others.push(self.file_system_of(authority)?);
            }
        }
        Ok(others)
    }

    /// The file system for an `hdfs://` authority: a NameNode, or a configured nameservice of one or more.
    pub fn file_system_of(&self, authority: &str) -> Result<FileSystem> {
        let (scheme, key, port) = match self.is_https("dfs.http.policy")? {
            true => ("https://", "dfs.namenode.https-address", NAME_NODE_HTTPS_PORT),
            false => ("", "dfs.namenode.http-address", NAME_NODE_WEB_PORT),
        };
        let nodes = self.list(&format!("dfs.ha.namenodes.{authority}"))?;
        let suffixes: Vec<String> = match nodes.is_empty() {
            true => vec![format!(".{authority}")],
            false => nodes.iter().map(|node| format!(".{authority}.{node}")).collect(),
        };
        let web = |suffix: &String| -> Result<Option<String>> {
            let rpc = self.get(&format!("dfs.namenode.rpc-address{suffix}"))?;
            let web = self.get(&format!("{key}{suffix}"))?;
            let is_known = rpc.is_some() || web.is_some() || !nodes.is_empty();
            let host = host_of(rpc.as_deref().unwrap_or_default());
            Ok(is_known.then(|| with_host(web.as_deref(), host, port)))
        };
        let found: Option<Vec<String>> = suffixes.iter().map(web).collect::<Result<_>>()?;
        let web = match found {
            Some(web) => web,
            None => {
                // The address without a nameservice suffix belongs to the cluster's own NameNode.
                let default = self.get("fs.defaultFS")?.unwrap_or_default();
                let default = default.trim().trim_end_matches('/').strip_prefix("hdfs://");
                let rpc = self.get("dfs.namenode.rpc-address")?;
                let is_own = [default, rpc.as_deref()].contains(&Some(authority));
                let named = if is_own { self.get(key)? } else { None };
                vec![with_host(named.as_deref(), host_of(authority), port)]
            }
        };
        let web = web.iter().map(|address| format!("{scheme}{address}")).collect();
        Ok(FileSystem { authority: authority.into(), web })
    }

    /// The properties needed to reach the clusters' files.
    pub fn of_files(&self) -> Result<Vec<(String, String)>> {
        const KEYS: [&str; 10] = [
            super::TRUSTSTORE,
            "dfs.namenode.https-address",
            "fs.defaultFS",
            "dfs.http.policy",
            "dfs.ha.namenodes.",
            "dfs.namenode.rpc-address",
            "dfs.namenode.http-address",
            "dfs.webhdfs.",
            "hadoop.security.authentication",
            "hadoop.security.token.service.use_ip",
        ];
        let keys = self.keys().filter(|key| KEYS.iter().any(|known| key.starts_with(known)));
        keys.map(|key| Ok((key.to_string(), self.get(key)?.unwrap_or_default()))).collect()
    }

    fn list(&self, key: &str) -> Result<Vec<String>> {
        let text = self.get(key)?.unwrap_or_default();
        Ok(text.split(',').map(str::trim).filter(|part| !part.is_empty()).map(str::to_string).collect())
    }
}

fn host_of(address: &str) -> &str {
    address.rsplit_once(':').map_or(address, |(host, _)| host)
}

/// The configured address, with `host` replacing a missing or wildcard host, and `port` a missing port.
fn with_host(named: Option<&str>, host: &str, port: u16) -> String {
    let named = named.unwrap_or_default().trim();
    let (named_host, named_port) = named.rsplit_once(':').unwrap_or((named, ""));
    let host = if named_host.is_empty() || named_host == ANY { host } else { named_host };
    match named_port.is_empty() {
        true => format!("{host}:{port}"),
        false => format!("{host}:{named_port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::site;

    #[test]
    fn one_manager_is_found_by_its_host_or_by_addresses() {
        let managers = site(&[("yarn.resourcemanager.hostname", "rm")]).managers().unwrap();
        assert_eq!((managers[0].web.as_str(), managers[0].scheduler.as_str()), ("rm:8088", "rm:8030"));
        let named = site(&[
            ("yarn.resourcemanager.hostname", "rm"),
            ("yarn.resourcemanager.webapp.address", "0.0.0.0:90"),
            ("yarn.resourcemanager.scheduler.address", "other"),
        ]);
        let managers = named.managers().unwrap();
        assert_eq!((managers[0].web.as_str(), managers[0].scheduler.as_str()), ("rm:90", "other:8030"));
    }

    #[test]
    fn several_managers_are_found_by_their_names() {
        let site = site(&[
            ("yarn.resourcemanager.ha.enabled", "true"),
            ("yarn.resourcemanager.ha.rm-ids", "rm1, rm2"),
            ("yarn.resourcemanager.hostname.rm1", "a"),
            ("yarn.resourcemanager.hostname.rm2", "b"),
            ("yarn.resourcemanager.webapp.address.rm2", "b:1"),
        ]);
        let managers = site.managers().unwrap();
        let web: Vec<&str> = managers.iter().map(|manager| manager.web.as_str()).collect();
        assert_eq!(web, ["a:8088", "b:1"]);
    }

    #[test]
    fn name_nodes_are_found_alone_and_in_pairs() {
        let alone = site(&[("fs.defaultFS", "hdfs://nn:8020/")]).file_system().unwrap();
        assert_eq!((alone.authority.as_str(), alone.web), ("nn:8020", vec!["nn:9870".to_string()]));
        let pair = site(&[
            ("fs.defaultFS", "hdfs://main"),
            ("dfs.ha.namenodes.main", "n1,n2"),
            ("dfs.namenode.rpc-address.main.n1", "a:8020"),
            ("dfs.namenode.http-address.main.n2", "b:50070"),
        ]);
        assert_eq!(pair.file_system().unwrap().web, ["a:9870", "b:50070"]);
        // Several file systems, and one that is not configured.
        let several = site(&[
            ("fs.defaultFS", "hdfs://nn:8020"),
            ("dfs.namenode.http-address", "0.0.0.0:1"),
            ("dfs.namenode.rpc-address.logs", "l:8020"),
        ]);
        let web = |authority: &str| several.file_system_of(authority).unwrap().web;
        assert_eq!([web("nn:8020"), web("logs"), web("other:9000")], [["nn:1"], ["l:9870"], ["other:9870"]]);
        let error = site(&[]).file_system().unwrap_err().to_string();
        assert!(error.contains("fs.defaultFS") && error.contains("file:///"), "{error}");
    }

    #[test]
    fn what_it_takes_to_find_files_can_be_handed_on() {
        let site = site(&[
            ("fs.defaultFS", "hdfs://${name}"),
            ("name", "main"),
            ("dfs.ha.namenodes.main", "n1"),
            ("dfs.namenode.http-address.main.n1", "a:1"),
            ("dfs.datanode.data.dir", "/data"),
        ]);
        let handed = super::Site::of("ben", site.of_files().unwrap());
        assert_eq!(handed.file_system().unwrap(), site.file_system().unwrap());
        assert_eq!(handed.get("dfs.datanode.data.dir").unwrap(), None);
    }

    #[test]
    fn clusters_that_flott_cannot_speak_with_are_refused() {
        let error = site(&[("hadoop.rpc.protection", "privacy")]).check().unwrap_err().to_string();
        assert!(error.contains("hadoop.rpc.protection"), "{error}");
        site(&[("hadoop.rpc.protection", "privacy, authentication")]).check().unwrap();
    }

    #[test]
    fn a_secure_cluster_has_https_ports_a_renewer_and_token_services() {
        let site = site(&[
            ("dfs.http.policy", "HTTPS_ONLY"),
            ("yarn.http.policy", "HTTPS_ONLY"),
            ("yarn.resourcemanager.hostname", "RM"),
            ("yarn.resourcemanager.principal", "yarn/_HOST@A"),
            ("dfs.ha.namenodes.main", "a,b"),
        ]);
        assert_eq!(site.file_system_of("nn:8020").unwrap().web, ["https://nn:9871"]);
        assert_eq!(site.managers().unwrap()[0].web, "https://RM:8090");
        assert_eq!(site.token_renewer().unwrap(), "yarn/rm@A");
        assert_eq!(site.token_service("main").unwrap(), "ha-hdfs:main");
        assert_eq!(site.token_service("localhost").unwrap(), "127.0.0.1:8020");
    }
}
