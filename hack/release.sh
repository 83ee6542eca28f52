#!/usr/bin/env bash
# Makes a release: hack/release.sh DIR puts 1.2.0 into DIR/1.2.0, and leaves
# others alone. For each architecture the plugin's bundle, the static program, a
# .deb, an .rpm, the static weft-ipam, each program's notices and list of modules
# (SBOM), the plugin in a registry, the sources of its Debian files, and signed checksums.
#   VERSION   such as 1.2.0, or the tag v1.2.0; if empty, that of the source
#   ARCHES    "amd64 arm64"
#   REGISTRY  where the plugin goes, with the engine that DOCKER_HOST names; if
#             empty, it goes nowhere
#   SIGN_KEY  minisign's secret key; if empty, nothing is signed
#   DEB_SRC   see hack/debian-sources.sh
# The same commit makes the same files, if Debian's iptables is the same.
set -euo pipefail
[ $# = 1 ] || { echo "usage: hack/release.sh DIR" >&2; exit 2; }
cd "$(dirname "$0")/.."
in_source=$(hack/version.sh)
VERSION=${VERSION:-$in_source}
version=${VERSION#v} arches=${ARCHES:-amd64 arm64}
[[ $version =~ ^[0-9]+\.[0-9]+\.[0-9]+(-[0-9a-z.]+)?$ ]] || { echo "VERSION=$VERSION: not a release; write it as 1.2.0" >&2; exit 2; }
# Whoever builds from a tag gets the number of the source.
for tag in $([ ! -e .git ] || git tag --points-at HEAD 'v[0-9]*'); do
	[ "$tag" = "v$in_source" ] || { echo "tag $tag: the source says $in_source; write ${tag#v} in internal/release/release.go and plugin.json, and tag that commit" >&2; exit 2; }
done
out=$1/$version
[ -z "${SIGN_KEY:-}" ] || [ -r "$SIGN_KEY" ] || { echo "SIGN_KEY=$SIGN_KEY: no such file" >&2; exit 2; }
[ -z "$(ls -A "$out" 2>/dev/null)" ] || [ -e "$out/SHA256SUMS" ] || { echo "$out: has files, and is no earlier release; name an empty directory" >&2; exit 2; }
nfpm=github.com/goreleaser/nfpm/v2/cmd/nfpm@v2.49.1
sbom=github.com/CycloneDX/cyclonedx-gomod/cmd/cyclonedx-gomod@v1.10.0
minisign=aead.dev/minisign/cmd/minisign@v0.3.0

if [ -e .git ]; then
	SOURCE_DATE_EPOCH=$(git log -1 --format=%ct)
else
	SOURCE_DATE_EPOCH=$(stat -c %Y go.mod) # The files of a source archive have the commit's time.
fi
export SOURCE_DATE_EPOCH CGO_ENABLED=0 GOFLAGS="-trimpath -tags=nosystemd,grpcnotrace -buildvcs=false"
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
rm -rf "$out"
mkdir -p "$out" "$work/man"
touch "$out/SHA256SUMS" # the next run may delete what a failed one leaves

for arch in $arches; do
	program=$out/weft_${version}_linux_$arch
	make --no-print-directory plugin ARCH="$arch" VERSION="$version" BINARY="$program" BUNDLE="$work/$arch"
	hack/bundle.sh "$work/$arch" "$out/weft-plugin-$version-$arch.tar.gz"
	cp "$program" "$work/weft"
	rm -rf "$work/weft-plugin"
	tar -xpzf "$out/weft-plugin-$version-$arch.tar.gz" -C "$work"
	cp "$work"/weft-plugin/share/man/man8/* "$work/man"
	gzip -9nf "$work"/man/*.8
	case $arch in
	amd64) rpm_arch=x86_64 ;;
	arm64) rpm_arch=aarch64 ;;
	esac
	# nfpm would write 1.2.0~rc.1 in the names. GitHub renames such files, and their checksums would go unchecked.
	for package in "weft_${version}_$arch.deb" "weft-$version-1.$rpm_arch.rpm"; do
		ARCH=$arch VERSION=$version FILES=$work go run $nfpm package -f hack/nfpm.yaml -t "$out/$package"
	done
	go run $sbom bin -json -noserial -notimestamp -std -version "$version" -output "$program.cdx.json" "$program"
	program=$out/weft-ipam_${version}_linux_$arch
	make --no-print-directory weft-ipam ARCH="$arch" VERSION="$version" IPAM="$program"
	go run $sbom bin -json -noserial -notimestamp -std -version "$version" -output "$program.cdx.json" "$program"
done

# Whoever distributes iptables and glibc has to provide their sources. A build for one's own hosts needs none.
if ! hack/debian-sources.sh "$out/weft-$version-debian-sources.tar" "$work"/*/rootfs/NOTICES.txt; then
	[ -z "${SIGN_KEY:-}" ] || { echo "not signed: the release lacks the sources of its GPL parts" >&2; exit 1; }
	echo "warning: the release lacks the sources of its GPL parts; use it only on your own hosts" >&2
fi

(cd "$out" && rm SHA256SUMS && sha256sum -- * >"$work/SHA256SUMS" && mv "$work/SHA256SUMS" .)
if [ -n "${SIGN_KEY:-}" ]; then
	go run $minisign -S -s "$SIGN_KEY" -t "weft $version" -m "$out/SHA256SUMS"
else
	echo "not signed: SIGN_KEY is empty"
fi

# What is public comes last. One tag for each architecture: the engine does not
# choose from an index, it would unpack all that the index lists.
for arch in $arches; do
	[ -n "${REGISTRY:-}" ] || break
	name=$REGISTRY/weft:$version
	[ "$arch" = amd64 ] || name+=-$arch
	docker plugin create "$name" "$work/$arch"
	pushed=yes
	docker plugin push "$name" || pushed=
	docker plugin rm "$name"
	[ -n "$pushed" ] || { echo "$name: not pushed; log in with docker login, or correct REGISTRY" >&2; exit 1; }
done
ls -l "$out"
