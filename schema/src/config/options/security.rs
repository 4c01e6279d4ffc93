//! Who may talk to the processes of a cluster.

use crate::config::option::options;

options! {
    "Security";

    /// Secret that all processes and clients of a cluster share. Needed as soon as one of them listens on an address that is not
    /// of the loopback. Not set: taken from `security.token-file`, else anyone who reaches a port may use it.
    SECURITY_TOKEN: Option<String> = "security.token";

    /// File whose first line is that secret, so that it stands neither in the configuration nor in a command line.
    SECURITY_TOKEN_FILE: Option<String> = "security.token-file";

    /// File with people, their roles and the hashes of their tokens, as `flott cluster token` writes it. Needs the secret above, by
    /// which processes know each other.
    COORDINATOR_USERS_FILE: Option<String> = "coordinator.users-file";

    /// File in which coordinators note each request for a change: who, what, when, from where, with what result. Not set:
    /// `flott-audit.log` in `env.log.dir`.
    COORDINATOR_AUDIT_LOG: Option<String> = "coordinator.audit-log";

    /// Keytab with which Flott logs in to a Hadoop cluster that asks for Kerberos, for as long as it runs. On YARN it is sent to all
    /// containers. Not set: the delegation token in `HADOOP_TOKEN_FILE_LOCATION`, else the tickets of `kinit`.
    KERBEROS_KEYTAB: Option<String> = "security.kerberos.login.keytab";

    /// Principal to log in as. Not set: the first one in the keytab or ticket cache.
    KERBEROS_PRINCIPAL: Option<String> = "security.kerberos.login.principal";

    /// Whether coordinators, workers and the processes of jobs speak TLS with each other. Each side shows its certificate.
    SSL_INTERNAL_ENABLED: bool = "security.ssl.internal.enabled", default("false");

    /// PEM file with the certificate that this process shows to others of the cluster, and its private key; or two files. They are
    /// read again when they change.
    SSL_INTERNAL_KEYSTORE: Vec<String> = "security.ssl.internal.keystore", default("[]"),
        fallback(&["security.ssl.keystore"]);

    /// PEM file with the authority of the cluster: who has a certificate of it belongs to the cluster.
    SSL_INTERNAL_TRUSTSTORE: Vec<String> = "security.ssl.internal.truststore", default("[]"),
        fallback(&["security.ssl.truststore"]);

    /// Whether the REST API speaks TLS: `https://`.
    SSL_REST_ENABLED: bool = "security.ssl.rest.enabled", default("false");

    /// Whether callers of the REST API have to show a certificate of an authority in `security.ssl.rest.truststore`.
    SSL_REST_AUTHENTICATION_ENABLED: bool = "security.ssl.rest.authentication-enabled", default("false");

    /// PEM file with the certificate of the REST API and its private key, or two files. For clients: what they show.
    SSL_REST_KEYSTORE: Vec<String> = "security.ssl.rest.keystore", default("[]"),
        fallback(&["security.ssl.keystore"]);

    /// PEM file with the authorities that clients of the REST API trust, coordinators that hand requests on included.
    SSL_REST_TRUSTSTORE: Vec<String> = "security.ssl.rest.truststore", default("[]"),
        fallback(&["security.ssl.truststore"]);

    /// What is meant where neither `security.ssl.internal.keystore` nor `security.ssl.rest.keystore` is set.
    SSL_KEYSTORE: Vec<String> = "security.ssl.keystore", default("[]");

    /// What is meant where neither `security.ssl.internal.truststore` nor `security.ssl.rest.truststore` is set.
    SSL_TRUSTSTORE: Vec<String> = "security.ssl.truststore", default("[]");
}
