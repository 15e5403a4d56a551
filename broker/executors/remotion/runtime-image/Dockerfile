# The runtime image of workspace sessions. `reelhost runtime build` builds it; docs/guides/remotion.md explains it.
#
# Remotion comes from the npm registry under its own license. A base that brings debian-packages.txt's packages, and
# Remotion in /opt/reelhost/node_modules, needs no network.
ARG BASE_IMAGE=node:24-trixie-slim
FROM ${BASE_IMAGE}

COPY debian-packages.txt /opt/reelhost/
RUN command -v chromium-headless-shell || { \
      apt-get update && apt-get install -y --no-install-recommends $(cat /opt/reelhost/debian-packages.txt) && \
      rm -rf /var/lib/apt/lists/*; \
    }
# A command's root is read-only, so without this cache every browser would scan all fonts.
RUN ! command -v fc-cache || fc-cache --system-only

ARG TESTED_REMOTION=4.0.541
ARG REMOTION_VERSION
COPY . /opt/reelhost/
RUN node /opt/reelhost/prepare.mjs "${TESTED_REMOTION}" "${REMOTION_VERSION}"

USER 10001:10001
WORKDIR /opt/reelhost/workspace
