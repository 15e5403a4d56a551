# The runtime image of workspace sessions. `reelhost runtime build` builds it; docs/guides/remotion.md explains it.
#
# Remotion comes from the npm registry under its own license. A base that brings the browser, or the packages in
# /opt/reelhost/node_modules, needs no network.
ARG BASE_IMAGE=node:24-trixie-slim
FROM ${BASE_IMAGE}
ARG REMOTION_VERSION=4.0.541

RUN command -v chromium-headless-shell || { \
      apt-get update && apt-get install -y --no-install-recommends \
        chromium-headless-shell fonts-liberation fonts-noto-color-emoji && \
      rm -rf /var/lib/apt/lists/*; \
    }
COPY . /opt/reelhost/
RUN node /opt/reelhost/prepare.mjs "${REMOTION_VERSION}"

USER 10001:10001
WORKDIR /opt/reelhost/workspace
