# The image of ceptra.yaml, from the root of a checkout:
#   docker build -f src/services/ceptra/deploy/Dockerfile -t ceptra .
FROM docker.io/library/node:26-bookworm AS build
WORKDIR /opt/clustor
COPY . .
RUN npm ci --ignore-scripts --no-audit --no-fund \
  && node scripts/build-native.cjs \
  && node scripts/compile.mjs . src/services/ceptra \
  && npm prune --omit=dev --ignore-scripts --no-audit --no-fund \
  && ln -sfn .. node_modules/clustor

FROM docker.io/library/node:26-bookworm-slim
RUN install --directory --owner=1000 --group=1000 /var/lib/ceptra
COPY --from=build /opt/clustor /opt/clustor
RUN chmod +x /opt/clustor/dist/src/cli/main.js \
  && ln -s /opt/clustor/dist/src/cli/main.js /usr/local/bin/clustor
ENV NODE_ENV=production CEPTRA_DATA_DIR=/var/lib/ceptra PATH=$PATH:/opt/clustor/node_modules/.bin
WORKDIR /var/lib/ceptra
EXPOSE 26020 26021
USER 1000:1000
ENTRYPOINT ["ceptra"]
CMD ["start"]
