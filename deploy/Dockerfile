# An image with the files of the Debian package, from a checkout:
#   docker build -f deploy/Dockerfile -t clustor:0.8.0 .
FROM docker.io/library/node:26-bookworm AS build
WORKDIR /checkout
COPY package.json package-lock.json ./
RUN npm ci --ignore-scripts --no-audit --no-fund
# The addon takes minutes to compile, so a change elsewhere must not invalidate its layer.
COPY native native
COPY scripts/build-native.cjs scripts/
RUN node scripts/build-native.cjs
COPY . .
RUN node scripts/compile.mjs . && dpkg-deb --extract "$(node scripts/release/package-deb.mjs)" /package

FROM docker.io/library/debian:bookworm-slim
# Node.js links libatomic, which this image lacks.
RUN apt-get update && apt-get install --yes --no-install-recommends libatomic1 \
  && rm -rf /var/lib/apt/lists/*
RUN useradd --uid 1000 --user-group --home-dir /var/lib/clustor clustor \
  && install --directory --owner=clustor --group=clustor /var/lib/clustor
COPY --from=build /package/usr /usr
ENV NODE_ENV=production CLUSTOR_DATA_DIR=/var/lib/clustor
VOLUME /var/lib/clustor
# Nodes, clients, administration.
EXPOSE 26021 26031 26020
# By its number, since Kubernetes wants to see that this is not root.
USER 1000:1000
ENTRYPOINT ["clustor"]
CMD ["start"]
