# Sourced by hadoop.sh: a KDC on the loopback, certificates, and the settings that make Hadoop require both.
# shellcheck shell=bash

REALM=FLOTT.TEST

fetch_kerberos() {
  KERBEROS=$("$(dirname "${BASH_SOURCE[0]}")/kerberos.sh" fetch) || exit
  PATH=$PATH:$KERBEROS/usr/sbin
}

# The realm has Hadoop's principals and the user ann.
start_kdc() {
  local dir=$1 address=127.0.0.1:${PORTS[14]}
  cat >"$dir/krb5.conf" <<CONF
[libdefaults]
default_realm = $REALM
dns_lookup_kdc = false
dns_canonicalize_hostname = false
qualify_shortname = ""
udp_preference_limit = 1
[realms]
$REALM = {
  kdc = $address
  kdc_listen = $address
  kdc_tcp_listen = $address
  database_name = $dir/principals
  key_stash_file = $dir/stash
}
[dbmodules]
db_module_dir = $KERBEROS/usr/lib/$(uname -m)-linux-gnu/krb5/plugins/kdb
[logging]
kdc = FILE:$dir/kdc.log
CONF
  if [ ! -e "$dir/principals" ]; then
    kdb5_util create -s -P "$(openssl rand -hex 16)"
    kadmin.local <<COMMANDS
addprinc -randkey hadoop/localhost
addprinc -randkey HTTP/localhost
addprinc -randkey ann
ktadd -k $dir/hadoop.keytab hadoop/localhost HTTP/localhost
ktadd -k $dir/ann.keytab ann
COMMANDS
  fi
  krb5kdc -P "$dir/kdc.pid"
  kinit -k -t "$dir/hadoop.keytab" hadoop/localhost
}

make_certificates() {
  local dir=$1 new=(openssl req -x509 -newkey rsa:2048 -nodes -days 30)
  "${new[@]}" -subj /CN=authority -keyout "$dir/authority.key" -out "$dir/authority.pem"
  "${new[@]}" -subj /CN=localhost -keyout "$dir/server.key" -out "$dir/server.pem" -CA "$dir/authority.pem" -CAkey "$dir/authority.key" \
    -addext basicConstraints=CA:FALSE -addext subjectAltName=DNS:localhost
  openssl pkcs12 -export -in "$dir/server.pem" -inkey "$dir/server.key" -out "$dir/server.p12" -passout pass:loopback
}

use_realm() { export KRB5_CONFIG=$1/krb5.conf KRB5_KDC_PROFILE=$1/krb5.conf KRB5CCNAME=$1/tickets; }

create_realm() {
  local dir=$1/kerberos
  mkdir -p "$dir" "$1/conf"
  use_realm "$dir"
  { start_kdc "$dir" && make_certificates "$dir"; } >"$dir/setup.log" 2>&1 </dev/null || fail "Kerberos cannot be set up: $(tail -n 3 "$dir/setup.log")"
}

secure() {
  local dir=$1/kerberos principal=hadoop/localhost@$REALM
  use_realm "$dir"
  # shellcheck disable=SC2034  # for hadoop.sh
  HOST=localhost SCHEME=https
  CURL+=(--negotiate --user : --cacert "$dir/authority.pem")
  JAVA+=("-Djava.security.krb5.conf=$KRB5_CONFIG")
  site "$1/conf/ssl-server.xml" <<SSL
ssl.server.keystore.location=$dir/server.p12
ssl.server.keystore.type=pkcs12
ssl.server.keystore.password=loopback
ssl.server.keystore.keypassword=loopback
SSL
  HADOOP_SETTINGS="hadoop.security.authentication=kerberos
hadoop.http.filter.initializers=org.apache.hadoop.security.AuthenticationFilterInitializer
hadoop.http.authentication.type=kerberos
hadoop.http.authentication.kerberos.principal=HTTP/localhost@$REALM
hadoop.http.authentication.kerberos.keytab=$dir/hadoop.keytab
hadoop.http.authentication.signature.secret.file=$dir/authority.key
hadoop.user.group.static.mapping.overrides=ann=supergroup;hadoop=supergroup
dfs.block.access.token.enable=true
dfs.data.transfer.protection=authentication
dfs.http.policy=HTTPS_ONLY
dfs.namenode.https-address=localhost:${PORTS[1]}
dfs.datanode.https.address=localhost:${PORTS[4]}
dfs.web.authentication.kerberos.principal=HTTP/localhost@$REALM
dfs.namenode.kerberos.principal=$principal
dfs.namenode.keytab.file=$dir/hadoop.keytab
dfs.datanode.kerberos.principal=$principal
dfs.datanode.keytab.file=$dir/hadoop.keytab
yarn.http.policy=HTTPS_ONLY
yarn.resourcemanager.webapp.https.address=localhost:${PORTS[5]}
yarn.nodemanager.webapp.https.address=localhost:${PORTS[12]}
yarn.resourcemanager.principal=$principal
yarn.resourcemanager.keytab=$dir/hadoop.keytab
yarn.nodemanager.principal=$principal
yarn.nodemanager.keytab=$dir/hadoop.keytab
yarn.nodemanager.env-whitelist=PATH,KRB5_CONFIG
${HADOOP_SETTINGS:-}"
}
