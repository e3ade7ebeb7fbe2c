# The machine of the workflows: Debian 12 with Node, Rust, Go and micromamba. The tests install the rest.
FROM node:26-bookworm
COPY --from=rust:1.100-bookworm /usr/local/cargo /usr/local/cargo
COPY --from=rust:1.100-bookworm /usr/local/rustup /usr/local/rustup
COPY --from=golang:1.27-bookworm /usr/local/go /usr/local/go
COPY --from=mambaorg/micromamba:2.9.0 /usr/bin/micromamba /usr/local/bin/
ENV CARGO_HOME=/usr/local/cargo RUSTUP_HOME=/usr/local/rustup PATH=/usr/local/cargo/bin:/usr/local/go/bin:$PATH
RUN rustup component add clippy rustfmt && rustup target add wasm32-unknown-unknown
# The checkout belongs to another user than the container's.
RUN git config --system safe.directory '*' && apt-get update
# The tests' own containers can't keep their layers on an overlay file system.
VOLUME /tmp
