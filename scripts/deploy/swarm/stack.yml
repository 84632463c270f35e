# The nodes of one zone: one on each host whose label `quorate` names the zone. See docs/operations/swarm.md.
#
# Swarm knows nothing about data or quorums, so this file leaves it no choice of placement. Each zone is a stack of its own, because a task
# cannot read its host's labels, but a placement constraint can select by them.
#
#   source quorate.sh && QUORATE_EXPECT=5 deploy a

services:
  node:
    image: ${QUORATE_IMAGE:-quorate:0.13.0}
    # With an init, a signal stops the node even before it has installed its handlers.
    init: true
    read_only: true
    cap_drop: [ALL]
    environment:
      # The volume stays on its host, so the member is named after the host.
      QUORATE_NAME: '{{.Node.Hostname}}'
      QUORATE_ZONE: ${QUORATE_ZONE:-a}
      # Resolves to the healthy nodes of all zones, and is looked up repeatedly.
      QUORATE_JOIN: tasks.quorate
      # The number of initial hosts, for the first start only. Without it a node can only join.
      QUORATE_EXPECT: ${QUORATE_EXPECT:-}
      QUORATE_SECRET_FILE: /run/secrets/quorate
      QUORATE_AUTH_FILE: /run/secrets/auth
      QUORATE_TLS_CERT: /run/secrets/tls-cert
      QUORATE_TLS_KEY: /run/secrets/tls-key
      QUORATE_ALLOW_PLAIN_HTTP: ${QUORATE_ALLOW_PLAIN_HTTP:-}
      # Redis clients use the same tokens and certificate as HTTP clients.
      QUORATE_RESP_PORT: 7482
      QUORATE_RESP_DATABASES: ${QUORATE_RESP_DATABASES:-}
      QUORATE_RESP_LOOSE_MULTI: ${QUORATE_RESP_LOOSE_MULTI:-}
      QUORATE_RESP_UNORDERED: ${QUORATE_RESP_UNORDERED:-}
      # If this is empty, the node takes 75% of the limit below or of a smaller host's RAM, up to 4 GiB.
      QUORATE_MEMORY_BYTES_MAX: ${QUORATE_MEMORY_BYTES_MAX:-}
      # A name without a value is passed on only if it is exported. An image refuses a setting that it does not know, even an empty one.
      QUORATE_PEER_ENCRYPTION:
      QUORATE_SECRET_ROLLOUT:
      QUORATE_INSECURE:
      QUORATE_RESP_CACHE:
      QUORATE_FEED_EPOCH:
      QUORATE_ACCEPT_LOSS:
      QUORATE_PARDON:
      QUORATE_SENTINEL_PORT:
      QUORATE_REMOVE_AFTER:
      QUORATE_HOSTS_MIN:
      QUORATE_NEW_BUCKETS:
      # The members on each host. They share the volume, the client ports and the memory budget. Prometheus must then scrape each
      # member's own port: in prometheus-secure.yml, replace the DNS entry for 7480 by one each for 7483, 7484, 7486 and so on.
      QUORATE_PROCESSES:
    secrets: [quorate, auth, tls-cert, tls-key]
    volumes:
      - data:/data
    # No port is published. For outside clients, add `ports: [{ target: 7480, published: 7480, mode: host }]`, and pass the name that
    # they use to `certificate`.
    networks:
      quorate:
        aliases: [quorate]
    # Longer than the node takes to drain (QUORATE_DRAIN_MS, 10 s).
    stop_grace_period: 30s
    logging:
      driver: json-file
      options: { max-size: 20m, max-file: '5' }
    deploy:
      # One task per host. With replicas, Swarm would stop nodes of its own choice without a leave, and every deployment would reset their number.
      mode: global
      # Names resolve to the nodes themselves. A virtual IP would drop idle connections.
      endpoint_mode: dnsrr
      placement:
        constraints:
          - node.labels.quorate == ${QUORATE_ZONE:-a}
        # Two nodes must never share a volume, even if the mode is changed.
        max_replicas_per_node: 1
      resources:
        limits:
          # Above QUORATE_MEMORY_BYTES_MAX, so that the node refuses writes before the kernel kills it. Health checks need memory too.
          # Keep it at least 1 GiB above that budget, and 1 GiB below the host's memory.
          memory: ${QUORATE_MEMORY_LIMIT:-5500M}
      restart_policy:
        # Restart after a clean exit too: a host that shuts down stops its node cleanly.
        condition: any
        delay: 5s
      update_config: &one-at-a-time
        parallelism: 1
        order: stop-first
        # Time for a node that has become healthy to rejoin and catch up.
        delay: 15s
        monitor: 15s
        failure_action: rollback
      rollback_config:
        <<: *one-at-a-time
        failure_action: pause

volumes:
  data:
    # The same for every zone, so that a host which is given another one keeps its data.
    name: quorate-data

networks:
  quorate:
    external: true

secrets:
  # For each step of a rotation, create another secret and add its name here, as in `name: quorate-2`.
  # `docker exec <container> cat /run/secrets/quorate` shows the current value.
  quorate:
    external: true
  # Secrets are immutable, so `deploy` creates one for each version of these files and passes its name.
  auth:
    external: true
    name: ${QUORATE_AUTH_SECRET:-quorate-auth}
  tls-cert:
    external: true
    name: ${QUORATE_CERT_SECRET:-quorate-cert}
  tls-key:
    external: true
    name: ${QUORATE_KEY_SECRET:-quorate-key}
