// Recognizes the variables that Kubernetes injects into every pod for each Service of its namespace. A Service named
// `quorate` or `quorate-peer` produces names that start with `QUORATE_`, two of which are also settings.

/** `…_SERVICE_HOST`, `…_SERVICE_PORT`, `…_SERVICE_PORT_<port name>`, and `…_PORT_7480_TCP` with its three parts. */
const LINK_NAME = /_SERVICE_(HOST|PORT(_\w+)?)$|_PORT_\d+_(TCP|UDP|SCTP)(_(PROTO|PORT|ADDR))?$/
/** `…_PORT` holds a URL when it is injected, and a number when it is a setting. */
const LINK_URL = /^(tcp|udp|sctp):\/\//

export function isServiceLink(name: string, value: string): boolean {
  return LINK_NAME.test(name) || (name.endsWith('_PORT') && LINK_URL.test(value))
}
