# The operator's image. Built from the root of the repository:
#   docker build -f operator/Dockerfile -t hanse-operator .

FROM rust:1.100-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --release --locked -p hanse-operator && strip target/release/hanse-operator
# Owned by the user that runs it: a volume that is mounted here without fsGroup takes over the owner of this folder.
RUN install -d -o 65532 -g 65532 /data

# glibc, certificates and nothing else; no shell. Its glibc is that of the stage above.
FROM gcr.io/distroless/cc-debian12:nonroot
COPY --from=build /src/target/release/hanse-operator /usr/local/bin/hanse-operator
COPY LICENSE NOTICE /usr/share/doc/hanse/
COPY --from=build --chown=65532:65532 /data /var/lib/hanse
USER 65532:65532
# Peers; probes and metrics.
EXPOSE 7443 7444
ENV HANSE_DATA_DIR=/var/lib/hanse
ENTRYPOINT ["/usr/local/bin/hanse-operator"]
CMD ["run"]
