# One node. It listens on every interface, so it needs QUORATE_AUTH_FILE and QUORATE_SECRET_FILE, or else, to try it on this machine:
#
#   docker run -e QUORATE_NAME=node-0 -e QUORATE_EXPECT=1 -e QUORATE_INSECURE=true -v quorate:/data -p 127.0.0.1:7480:7480 quorate:0.13.0
#
# QUORATE_EXPECT=1 lets a node with an empty volume form a new cluster. Leave it out from the second start on.
#
# The image needs no writable root (`--read-only` works) and no init process; pass `--init` if you start other processes in the container.
# Without it, a stop signal is also missed while Linux loads Node.js, and has no effect while the node waits for settings from a pipe.

FROM node:26-trixie-slim AS base
WORKDIR /app
COPY package.json package-lock.json ./

# No package needs its install script, and the build has to wait for the sources.
FROM base AS build
RUN npm ci --ignore-scripts --no-audit --no-fund
COPY tsconfig.json ./
COPY scripts/build ./scripts/build
COPY src ./src
RUN node scripts/build/run.js

FROM base AS dependencies
RUN npm ci --omit=dev --ignore-scripts --no-audit --no-fund

FROM node:26-trixie-slim
LABEL org.opencontainers.image.title="Quorate" \
      org.opencontainers.image.description="A leaderless, Dynamo-style quorum key-value store" \
      org.opencontainers.image.licenses="MIT"
# A restore copies a piped backup to TMPDIR. Only the volume is sure to be writable, and a tmpfs would count as the node's memory.
ENV NODE_ENV=production \
    NODE_OPTIONS=--disable-sigusr1 \
    TMPDIR=/data \
    QUORATE_HOST=0.0.0.0 \
    QUORATE_PEER_HOST=0.0.0.0
WORKDIR /app
COPY --from=dependencies /app/node_modules ./node_modules
COPY --from=build /app/dist ./dist
COPY package.json LICENSE scripts/deploy/health-check.js ./
COPY scripts/deploy/image/quorate /usr/local/bin/
# Before VOLUME, so that a new volume inherits the owner.
RUN mkdir /data && chown node:node /data
USER node
VOLUME /data
# 7480: clients (HTTP or HTTPS). 7481: peers; never expose it to the internet. 7482: Redis clients, with QUORATE_RESP_PORT=7482.
EXPOSE 7480 7481 7482
STOPSIGNAL SIGTERM
# The start period covers the longest recovery (about 200,000 keys per second) and ends at the first success. After that it takes a minute of
# failures, so that a busy machine does not lose its node.
HEALTHCHECK --interval=5s --timeout=10s --start-period=30m --retries=12 CMD ["node", "--no-warnings", "--disable-sigusr1", "/app/health-check.js"]
ENTRYPOINT ["node", "/app/dist/main.js"]
CMD ["start", "--data", "/data"]
