FROM debian:bookworm-slim
# BIRD runs as root without the capability to read other users' files.
RUN apt-get update && apt-get install -y --no-install-recommends bird2 && \
    chown root: /etc/bird && rm -rf /var/lib/apt/lists/*
