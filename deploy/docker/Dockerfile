# The image contains the static binary, links with the names of RabbitMQ's tools, and the public CA certificates.
# Dockerfile.shell describes the variant with a shell.
#
#   docker build -t warren -f deploy/docker/Dockerfile .    compiles in a container
#   make image                                              compiles on the host and pulls no base image

FROM golang:1.27 AS source
WORKDIR /warren
COPY . .
# The build context has no .git, so `warren version` shows the commit only with --build-arg COMMIT=<hash>.
# --build-arg PGO=off compiles without profile-guided optimization.
ARG VERSION COMMIT PGO
RUN make rootfs VERSION=${VERSION} COMMIT=${COMMIT} PGO=${PGO}

FROM scratch
ENV PATH=/usr/local/bin
# AMQP, AMQPS, management HTTP and HTTPS, metrics, gossip, and RPC between nodes
EXPOSE 5672 5671 15672 15671 15692 7946/tcp 7946/udp 7947
# STOMP, MQTT, Web STOMP, Web MQTT, Web AMQP and the stream protocol, each without and with TLS. They are off until you enable them.
EXPOSE 61613 61614 1883 8883 15674 15673 15675 15676 15678 15677 5552 5551
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s CMD ["rabbitmq-diagnostics", "-q", "ping"]
ENTRYPOINT ["/usr/local/bin/warren"]
CMD ["server"]
COPY --from=source /warren/bin/rootfs/system /
COPY --from=source --chown=999:999 /warren/bin/rootfs/data /var/lib/
USER 999:999
VOLUME /var/lib/warren
