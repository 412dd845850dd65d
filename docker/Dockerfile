# One image with both programs.
#
#   docker build -f docker/Dockerfile --build-arg TRANDB_COMMIT=$(git rev-parse --short=12 HEAD) -t trandb .
#   docker run -e TRANDB_AUTH__ADMIN_PASSWORD=… -p 127.0.0.1:7400:7400 -p 127.0.0.1:7402:7402 -p 127.0.0.1:7405:7405 -v trandb:/data trandb
#
# `.ci/cloud image` builds and runs it with buildah, on local stand-ins for the two base images.

FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
# There is no repository inside the build, so the commit is handed in.
ARG TRANDB_COMMIT=unknown
ENV TRANDB_COMMIT=${TRANDB_COMMIT}
RUN --mount=type=cache,target=/usr/local/cargo/registry --mount=type=cache,target=/src/target \
    cargo build --release --locked -p trandb --bin trandb-node --bin trandb \
    && install -D -t /out/bin target/release/trandb-node target/release/trandb \
    && install -d -m 0700 /out/data

# glibc and nothing else: no shell, no package manager, not root.
FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /out/bin/ /usr/local/bin/
# A named volume takes its owner from here.
COPY --from=build --chown=65532:65532 /out/data /data
VOLUME /data
# Kubernetes can verify runAsNonRoot only for a numeric user.
USER 65532:65532
# Native, peer, HTTP, gRPC, PostgreSQL, and probes if probe.addr is set.
EXPOSE 7400 7401 7402 7404 7405 7406
ENV TRANDB_NODE__DATA_DIR=/data
# Published ports arrive at the container's own address, not at its loopback. The node listens there only with a password,
# client certificates, or the argument --insecure.
ENV TRANDB_AUTH__CLEARTEXT=true
ENV TRANDB_NATIVE__ADDR=0.0.0.0:7400
ENV TRANDB_HTTP__ADDR=0.0.0.0:7402
# What clients are told to find this node by. Clients on other machines need its host's name here.
ENV TRANDB_NODE__ADVERTISE=localhost
# Other containers call it by its container or service name, which has no dot.
ENV TRANDB_HTTP__HOSTS=<local>
ENTRYPOINT ["/usr/local/bin/trandb-node"]
