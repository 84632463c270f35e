#!/usr/bin/env bash
# Issues the nodes' certificate, valid for a year, as cert.pem and key.pem in the current directory. It needs OpenSSL 3.
#
#   certificate.sh NAME…
#
# Each NAME is a host name or an IP address under which clients reach the nodes. The first run in a directory also creates the authority,
# valid for ten years: clients trust ca.pem, and ca-key.pem signs. Later runs keep it, so clients accept a renewed certificate.
# See docs/operations/security.md#certificates.
set -euo pipefail
umask 077

refuse() { echo "$1" >&2 && exit 2; }

(($# > 0)) || refuse 'Name the hosts that the certificate is for, as in: certificate.sh db1 db2 db3'
[[ -e ca.pem || ! -e ca.crt ]] ||
  refuse 'Clients that trust ca.crt would refuse a new authority. Rename ca.crt to ca.pem and ca.key to ca-key.pem, and run this again.'
[[ ! -e ca.pem || -e ca-key.pem ]] ||
  refuse 'The key of ca.pem is not here. Run this in the directory that has ca-key.pem, or get the certificate from your own authority.'

names=
for name; do
  if [[ $name =~ ^[0-9.]+$|: ]]; then names+=,IP:$name; else names+=,DNS:$name; fi
done
key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:named_curve -nodes)

[[ -e ca.pem ]] || openssl req -x509 "${key[@]}" -days 3650 -subj '/CN=Quorate CA' -addext keyUsage=critical,keyCertSign \
  -keyout ca-key.pem -out ca.pem
openssl req -x509 "${key[@]}" -days 365 -subj /CN=quorate -CA ca.pem -CAkey ca-key.pem -addext "subjectAltName=${names#,}" \
  -addext basicConstraints=CA:FALSE -keyout key.pem -out cert.pem
