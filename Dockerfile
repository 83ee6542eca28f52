# The same rootfs as `make plugin`, for machines without Go:
#   docker build -o build/plugin/rootfs . && cp plugin.json build/plugin/config.json
FROM golang:1.27-bookworm AS binary
WORKDIR /src
COPY . .
ARG VERSION COMMIT
RUN CGO_ENABLED=0 go build -trimpath -tags nosystemd,grpcnotrace -buildvcs=false \
    -ldflags "-s -w -X main.version=$VERSION -X main.commit=$COMMIT" -o /weft ./cmd/weft
RUN CGO_ENABLED=0 GOFLAGS="-tags=nosystemd,grpcnotrace -buildvcs=false" hack/go-notices.sh ./cmd/weft >/NOTICES.txt

FROM debian:bookworm-slim AS rootfs
COPY --from=binary /src/hack/debian*.sh /hack/
# The notices come from the downloaded packages, so libc6 must have their version too.
RUN apt-get update && apt-get install -y --no-install-recommends iptables ca-certificates libc6 && \
    /hack/debian-packages.sh "$(dpkg --print-architecture)" /packages
COPY --from=binary /weft /out/weft
RUN set -eu; mkdir -p /out/usr/sbin /out/run/docker/plugins /out/var/lib/weft /out/tmp; \
    install -D -m 644 /etc/ssl/certs/ca-certificates.crt /out/etc/ssl/certs/ca-certificates.crt; \
    modules=$(dirname "$(find /usr/lib -name libxt_mark.so)"); \
    for v in nft legacy; do \
        cp /usr/sbin/xtables-$v-multi /out/usr/sbin/; \
        ln -s xtables-$v-multi /out/usr/sbin/iptables-$v; \
        ln -s xtables-$v-multi /out/usr/sbin/ip6tables-$v; \
    done; \
    mkdir -p /out$modules; \
    cp -P $modules/lib*.so /out$modules/; \
    ldd /usr/sbin/xtables-nft-multi /usr/sbin/xtables-legacy-multi $modules/lib*.so \
        | grep -o '/[^ )]*' | grep -v ':$' | sort -u \
        | while read -r lib; do mkdir -p "/out$(dirname "$lib")"; cp -L "$lib" "/out$lib"; done; \
    chroot /out /usr/sbin/iptables-nft -V; chroot /out /usr/sbin/ip6tables-legacy -V
COPY --from=binary /NOTICES.txt /out/
RUN /hack/debian-notices.sh /out /packages >>/out/NOTICES.txt

FROM scratch
COPY --from=rootfs /out /
