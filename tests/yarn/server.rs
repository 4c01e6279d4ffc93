//! Clients of a Hadoop.

use std::collections::BTreeMap;
use std::path::PathBuf;

use flott_yarn::hdfs::Hdfs;
use flott_yarn::manager::ResourceManager;
use flott_yarn::site::Site;

use crate::servers::hadoop::Server;

pub struct Hadoop {
    /// The configuration folder.
    pub folder: PathBuf,
    pub site: Site,
    pub manager: ResourceManager,
    pub hdfs: Hdfs,
}

#[track_caller]
pub fn hadoop() -> Option<Hadoop> {
    crate::servers::hadoop::hadoop().map(clients)
}

pub fn clients(server: &Server) -> Hadoop {
    let user = flott_yarn::user();
    let site = Site::read(&server.folder, &user, BTreeMap::new()).unwrap();
    site.check().unwrap();
    Hadoop {
        folder: server.folder.clone(),
        manager: ResourceManager::new(site.managers().unwrap(), &user),
        hdfs: Hdfs::new(site.file_system().unwrap(), &user),
        site,
    }
}
