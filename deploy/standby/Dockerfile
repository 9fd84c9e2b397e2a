# The guestbook with its node. Build it in a directory with server.mjs, clustor.toml and clustor's tarball.
FROM docker.io/library/node:26-bookworm
WORKDIR /srv/guestbook
COPY clustor-*.tgz ./
RUN npm install --no-audit --no-fund ./clustor-*.tgz \
  && install --directory --owner=1000 --group=1000 /var/lib/guestbook
COPY server.mjs clustor.toml ./
# The mount writes its placeholder into the working directory.
RUN chown 1000:1000 .
VOLUME /var/lib/guestbook
# The application, probes, nodes, clients.
EXPOSE 3000 9090 26021 26031
USER 1000:1000
# Without a shell, so that the process gets SIGTERM and hands over.
CMD ["node", "--import", "clustor/register", "server.mjs"]
