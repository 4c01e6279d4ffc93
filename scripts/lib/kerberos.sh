#!/usr/bin/env bash
# MIT Kerberos for the tests: installs its client programs, and unpacks the KDC into the cache.
#
# usage: kerberos.sh fetch     prints the folder that has usr/sbin/krb5kdc; exits with 77 if there is none

# shellcheck source=server.sh
. "$(dirname "${BASH_SOURCE[0]}")/server.sh"

[ "$*" = fetch ] || usage
PATH=$PATH:/usr/sbin
hash kinit openssl 2>/dev/null || debian krb5-user openssl
if hash krb5kdc kadmin.local 2>/dev/null; then echo /; exit; fi
unpacked kerberos krb5-kdc krb5-admin-server
echo "$SERVERS/kerberos"
