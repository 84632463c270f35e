# Three nodes on one machine, for trying Quorate out. They share a disk and fail together.
#
#   docker compose -p quorate -f scripts/deploy/compose.yml up -d --build --wait
#   curl -i -X PUT http://127.0.0.1:7480/v1/kv/greetings/hello -d 'good day'
#   redis-cli -p 7482 incr visits
#
# To require tokens, first create the auth file in this folder, and delete the mark "#auth " from three lines below. The file holds only
# hashes, and the containers' user must be able to read it.
#
#   export QUORATE_TOKEN=$(quorate token create --auth-file auth.json --name ops --scope admin) && chmod a+r auth.json
#
# To create and update buckets from a file such as {"carts": {"mode": "lww", "ttl": "30d"}, "pages": {"preset": "cache"}}:
#
#   docker compose -p quorate exec -T -e QUORATE_TOKEN node-0 quorate bucket --apply - <buckets.json
#
# A node that is stopped or killed keeps its data in its volume. Prometheus and Grafana: monitoring/monitoring.yml.

x-node: &node
  image: ${QUORATE_IMAGE:-quorate:0.13.0}
  init: true
  read_only: true
  cap_drop: [ALL]
  restart: unless-stopped
  #auth secrets: [auth]
  # Longer than a node takes to drain.
  stop_grace_period: 30s
  # The image's own check passes before the node has reached its peers, as Swarm needs, so `up --wait` would return too early. Compose
  # neither restarts an unhealthy node nor hides it from DNS.
  healthcheck:
    test:
      - CMD
      - node
      - -e
      # Without the global agent, the request ignores a proxy that the environment names.
      - >-
        http.get({ host: '127.0.0.1', port: process.env.QUORATE_PORT || 7480, path: '/readyz?joined=true', agent: false },
        ({ statusCode }) => process.exit(Number(statusCode !== 200)))
  networks:
    quorate:
      aliases: [quorate, tasks.quorate]
  logging:
    driver: json-file
    options: { max-size: 20m, max-file: '5' }
  deploy:
    resources:
      limits:
        # Above QUORATE_MEMORY_BYTES_MAX, so that a node refuses writes before the kernel kills it.
        memory: ${QUORATE_MEMORY_LIMIT:-1536M}

x-settings: &settings # tasks.quorate resolves to all nodes, and is looked up repeatedly.
  QUORATE_JOIN: tasks.quorate
  # The nodes need no tokens, because their ports are published only on 127.0.0.1.
  QUORATE_INSECURE: 'true'
  #auth QUORATE_AUTH_FILE: /run/secrets/auth
  QUORATE_RESP_PORT: 7482
  # Not published, because the Sentinel names addresses inside the network.
  QUORATE_SENTINEL_PORT: 26379
  # A name without a value is passed on only if it is exported.
  QUORATE_NEW_BUCKETS:
  QUORATE_SECRET: ${QUORATE_SECRET:-}
  QUORATE_MEMORY_BYTES_MAX: ${QUORATE_MEMORY_BYTES_MAX:-1GiB}

# These three form the cluster. A node that is added later must not have QUORATE_EXPECT: three such nodes could form a second cluster.
services:
  node-0:
    <<: *node
    # Builds the image for all three.
    build: ../..
    environment: { <<: *settings, QUORATE_NAME: node-0, QUORATE_EXPECT: 3 }
    volumes: [node-0:/data]
    ports: [127.0.0.1:7480:7480, 127.0.0.1:7482:7482]
  node-1:
    <<: *node
    environment: { <<: *settings, QUORATE_NAME: node-1, QUORATE_EXPECT: 3 }
    volumes: [node-1:/data]
    ports: [127.0.0.1:7490:7480, 127.0.0.1:7492:7482]
  node-2:
    <<: *node
    environment: { <<: *settings, QUORATE_NAME: node-2, QUORATE_EXPECT: 3 }
    volumes: [node-2:/data]
    ports: [127.0.0.1:7500:7480, 127.0.0.1:7502:7482]

#auth secrets: { auth: { file: ./auth.json } }

volumes:
  node-0:
  node-1:
  node-2:

networks:
  quorate:
    name: quorate
