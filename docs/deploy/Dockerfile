# One image for gateways and workers. In a checkout: npm run pack -- release
#   docker build -f docs/deploy/Dockerfile -t reelhost release
# Debian 13 has a setpriv that can confine ffmpeg inside a container.
FROM node:22-trixie-slim
RUN apt-get update \
  && apt-get install -y --no-install-recommends ffmpeg fontconfig fonts-dejavu-core ca-certificates tini \
  && rm -rf /var/lib/apt/lists/*
COPY reelhost-[0-9]*.tgz /tmp/release/
RUN npm install --global /tmp/release/reelhost-*.tgz && rm -r /tmp/release \
  && install -d -o node -g node -m 700 /state
USER node
ENV REELHOST_STATE_DIR=/state/reelhost REELHOST_CONFIG=/etc/reelhost/worker.toml
# A new volume for the file store gets the owner of this folder.
RUN umask 077 && mkdir -p /state/reelhost/gateway/files
# tini reaps the orphans of killed programs.
ENTRYPOINT ["tini", "--", "reelhost"]
