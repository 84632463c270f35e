#!/usr/bin/env bash
# Issues the nodes' certificate, valid for a year, as cert.pem and key.pem in the current directory. It needs OpenSSL 3.
#
#   certificate.sh NAME…
#
# Each NAME is a host name or an IP address under which clients reach the nodes. The first run in a directory also creates the authority,
# valid for ten years: clients trust ca.pem, and ca-key.pem signs. Later runs keep it, so clients accept a renewed certificate.
# In a directory whose authority is ca.crt and ca.key, as Kubernetes names them, it uses that one and writes tls.crt and tls.key.
# See docs/operations/security.md#certificates.
set -euo pipefail
umask 077

refuse() { echo "$1" >&2 && exit 2; }

(($# > 0)) || refuse 'Name the hosts that the certificate is for, as in: certificate.sh db1 db2 db3'
ca=ca.pem ca_key=ca-key.pem cert=cert.pem cert_key=key.pem
[[ -e ca.pem || ! -e ca.crt ]] || ca=ca.crt ca_key=ca.key cert=tls.crt cert_key=tls.key
[[ ! -e $ca || -e $ca_key ]] ||
  refuse "The key of $ca is not here. Run this in the directory that has $ca_key, or get the certificate from your own authority."

names=
for name; do
  if [[ $name =~ ^[0-9.]+$|: ]]; then names+=,IP:$name; else names+=,DNS:$name; fi
done
key=(-newkey ec -pkeyopt ec_paramgen_curve:P-256 -pkeyopt ec_param_enc:named_curve -nodes)

[[ -e $ca ]] || openssl req -x509 "${key[@]}" -days 3650 -subj '/CN=Quorate CA' -addext keyUsage=critical,keyCertSign \
  -keyout $ca_key -out $ca
openssl req -x509 "${key[@]}" -days 365 -subj /CN=quorate -CA $ca -CAkey $ca_key -addext "subjectAltName=${names#,}" \
  -addext basicConstraints=CA:FALSE -addext extendedKeyUsage=serverAuth -keyout $cert_key -out $cert
echo "Wrote $cert and $cert_key. Clients need $ca." >&2
