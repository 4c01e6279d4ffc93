# The image of a Flott cluster: the archive of scripts/dist.sh, and the libraries that it needs. Programs of jobs come from their clients,
# and have to find a C library here that is as new as where they were built.
#
#   scripts/dist.sh
#   docker build -f deploy/Dockerfile -t REGISTRY/flott:0.1.3 dist
FROM debian:trixie-slim AS archive
ARG VERSION=0.1.3
COPY flott-${VERSION}-linux-*.tar.gz /tmp/
RUN mkdir /opt/flott && tar -xzf "/tmp/flott-${VERSION}-linux-$(uname -m).tar.gz" -C /opt/flott --strip-components=1

FROM debian:trixie-slim
RUN apt-get update \
  && apt-get install --yes --no-install-recommends ca-certificates libgssapi-krb5-2 libssl3t64 libstdc++6 \
  && rm -rf /var/lib/apt/lists/* \
  && ln -s /opt/flott/bin/flott /opt/flott/bin/flott-sql /usr/local/bin/
COPY --from=archive /opt/flott /opt/flott
USER 10001:10001
WORKDIR /tmp
ENTRYPOINT ["flott"]
