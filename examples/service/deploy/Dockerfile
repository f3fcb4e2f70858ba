# From the root of the repository: docker build -f examples/service/deploy/Dockerfile .
FROM rust:1.100-slim-bookworm AS build
WORKDIR /src
COPY . .
RUN cargo build --release --package queuey-service --bins

FROM debian:bookworm-slim
COPY --from=build /src/target/release/service-web /src/target/release/service-worker /src/target/release/service-ops /usr/local/bin/
# The certificate authorities for TLS to the broker and the database.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
USER 65534
ENV LISTEN=0.0.0.0:8000 PROBES=0.0.0.0:9000
# The program is process 1 and gets the signals itself: no shell in between.
CMD ["service-worker"]
