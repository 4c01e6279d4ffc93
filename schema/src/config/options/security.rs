//! Who may talk to the processes of a cluster.

use crate::config::option::options;

options! {
    "Security";

    /// Secret shared by all processes and clients of a cluster. Required as soon as one of them listens on a
    /// non-loopback address. Not set: taken from `security.token-file`, else anyone who reaches a port may
    /// use it.
    SECURITY_TOKEN: Option<String> = "security.token";

    /// File whose first line is that secret, to keep it out of the configuration and command lines.
    SECURITY_TOKEN_FILE: Option<String> = "security.token-file";

    /// Folder with a file for each password that is written as `${secret:NAME}`. Each process reads its own when it
    /// opens a connection.
    SECURITY_SECRETS_DIR: Option<String> = "security.secrets.dir";

    /// File of users, their roles and their token hashes, as written by `flott cluster token`. Requires the
    /// secret above, with which processes authenticate each other.
    COORDINATOR_USERS_FILE: Option<String> = "coordinator.users-file";

    /// File in which coordinators record each request for a change: who, what, when, from where, with what
    /// result. Not set: `flott-audit.log` in `env.log.dir`.
    COORDINATOR_AUDIT_LOG: Option<String> = "coordinator.audit-log";

    /// Keytab with which Flott stays logged in to a Hadoop cluster that requires Kerberos. On YARN it is sent
    /// to all containers. Not set: the delegation token in `HADOOP_TOKEN_FILE_LOCATION`, else the tickets of
    /// `kinit`.
    KERBEROS_KEYTAB: Option<String> = "security.kerberos.login.keytab";

    /// Principal to log in as. Not set: the first one in the keytab or ticket cache.
    KERBEROS_PRINCIPAL: Option<String> = "security.kerberos.login.principal";

    /// Whether coordinators, workers and executors use TLS with each other. Both sides present a certificate.
    SSL_INTERNAL_ENABLED: bool = "security.ssl.internal.enabled", default("false");

    /// PEM file with the certificate that this process presents within the cluster, and its private key; or
    /// two files. They are reloaded when they change.
    SSL_INTERNAL_KEYSTORE: Vec<String> = "security.ssl.internal.keystore", default("[]"),
        fallback(&["security.ssl.keystore"]);

    /// PEM file with the cluster's certificate authority: any holder of a certificate that it issued belongs
    /// to the cluster.
    SSL_INTERNAL_TRUSTSTORE: Vec<String> = "security.ssl.internal.truststore", default("[]"),
        fallback(&["security.ssl.truststore"]);

    /// Whether the REST API uses TLS: `https://`.
    SSL_REST_ENABLED: bool = "security.ssl.rest.enabled", default("false");

    /// Whether callers of the REST API must present a certificate from an authority in
    /// `security.ssl.rest.truststore`.
    SSL_REST_AUTHENTICATION_ENABLED: bool = "security.ssl.rest.authentication-enabled", default("false");

    /// PEM file with the certificate of the REST API and its private key, or two files. For clients: the
    /// client certificate.
    SSL_REST_KEYSTORE: Vec<String> = "security.ssl.rest.keystore", default("[]"),
        fallback(&["security.ssl.keystore"]);

    /// PEM file with the authorities that clients of the REST API trust, including coordinators that forward
    /// requests.
    SSL_REST_TRUSTSTORE: Vec<String> = "security.ssl.rest.truststore", default("[]"),
        fallback(&["security.ssl.truststore"]);

    /// Fallback for `security.ssl.internal.keystore` and `security.ssl.rest.keystore`.
    SSL_KEYSTORE: Vec<String> = "security.ssl.keystore", default("[]");

    /// Fallback for `security.ssl.internal.truststore` and `security.ssl.rest.truststore`.
    SSL_TRUSTSTORE: Vec<String> = "security.ssl.truststore", default("[]");
}
