# The image of a Flott cluster: the command, and what it is linked with. Programs of jobs come from their clients, and have to find a C library
# here that is as new as where they were built.
#
#   cargo build --release -p flott -p flott-sql
#   docker build -f deploy/Dockerfile -t REGISTRY/flott:0.1.0 target/release
FROM debian:trixie-slim
RUN apt-get update \
  && apt-get install --yes --no-install-recommends ca-certificates libssl3t64 libstdc++6 \
  && rm -rf /var/lib/apt/lists/*
# The pattern makes flott-sql optional: only `flott sql` needs it.
COPY flott flott-sq[l] /usr/local/bin/
USER 10001:10001
WORKDIR /tmp
ENTRYPOINT ["flott"]
