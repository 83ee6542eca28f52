#!/usr/bin/env bash
# Makes a release for amd64 with a key of its own, and checks what people get:
# bundle, packages, checksums, signature, SBOM, notices, sources, and the program of go install.
# The tests with an engine install and upgrade a bundle.
set -euo pipefail
cd "$(dirname "$0")/.."
top=$PWD
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
bad() { echo "WRONG: $*" >&2; exit 1; }
# has WHAT TEXT LINE... fails unless the text has each line.
has() {
	local what=$1 text=$2
	shift 2
	for l; do grep -qE -- "$l" <<<"$text" || bad "$what has no $l: $text"; done
}

# Not every mirror has source packages, so apt gets a repository of stand-ins. It has a later version of each too.
hack/debian-packages.sh amd64 build/cache/amd64
sources=$(cut -d ' ' -f 4,5 build/cache/amd64/versions | sort -u)
mkdir "$dir/mirror"
while read -r name exact; do
	for number in "$exact+later" "$exact"; do
		printf '\nPackage: %s\nBinary: %s\nVersion: %s\nChecksums-Sha256:\n' "$name" "$name" "$number"
		for file in "${name}_$number".{dsc,tar.xz}; do
			echo "$file" >"$dir/mirror/$file"
			echo " $(sha256sum <"$dir/mirror/$file" | cut -c-64) $(stat -c %s "$dir/mirror/$file") $file"
		done
	done
done <<<"$sources" >"$dir/mirror/Sources"
export DEB_SRC="deb-src [trusted=yes] file:$dir/mirror ./"

mkdir -p "$dir/out/1.1.0" # an earlier release
printf '\n\n' | minisign -G -W -p "$dir/key.pub" -s "$dir/key" >/dev/null
mkdir "$dir/9.8.7" && touch "$dir/9.8.7/mine"
! VERSION=9.8.7 hack/release.sh "$dir" 2>"$dir/log" || bad "a release in a directory with other files"
has "the refusal" "$(<"$dir/log")" 'name an empty directory$'
[ -e "$dir/9.8.7/mine" ] || bad "a release deleted other files"
VERSION=v9.8.7 ARCHES=amd64 SIGN_KEY=$dir/key hack/release.sh "$dir/out" >"$dir/log" 2>&1 || { cat "$dir/log" >&2; bad "no release"; }
[ -d "$dir/out/1.1.0" ] || bad "the earlier release is gone"
cd "$dir/out/9.8.7"

# The commands of docs/install.md.
minisign -Vm SHA256SUMS -p "$dir/key.pub"
sha256sum --check --quiet --ignore-missing SHA256SUMS
for file in weft_9.8.7_amd64.deb weft-plugin-9.8.7-amd64.tar.gz; do
	echo >>$file
	! sha256sum --check --status SHA256SUMS || bad "a changed $file has the right sum"
	truncate -s -1 $file
done
echo >>SHA256SUMS
! minisign -QVm SHA256SUMS -p "$dir/key.pub" 2>/dev/null || bad "changed checksums have a valid signature"

files=('/usr/lib/weft/plugin/config\.json$' '/usr/lib/weft/plugin/rootfs/weft$'
	'/usr/bin/weft$' '/usr/share/man/man8/weft\.8\.gz$' '/usr/share/man/man8/weft-status\.8\.gz$' '/usr/lib/systemd/system/weft\.service$'
	'/usr/share/bash-completion/completions/weft$' '/usr/share/zsh/(vendor-completions|site-functions)/_weft$' '/usr/share/fish/vendor_completions.d/weft\.fish$' '/etc/default/weft$' '/usr/share/doc/weft/docs/firewall\.md$'
	'/usr/share/doc/weft/docs/lan\.svg$' '/usr/share/doc/weft/docs/design/firewall\.md$' '/usr/share/doc/weft/docs/guides/backup\.md$' '/usr/share/doc/weft/examples/lan\.yaml$'
	'/usr/share/doc/weft/docs/reference/codes\.md$' '/usr/share/doc/weft/RELEASING\.md$')
has "the .deb" "$(dpkg-deb -c weft_9.8.7_amd64.deb)" "${files[@]}" '^-rwxr-xr-x root/root .*/usr/bin/weft$' '^-rw------- root/root .*/etc/default/weft$'
has "the .deb's description" "$(dpkg-deb -f weft_9.8.7_amd64.deb)" '^Package: weft$' '^Version: 9\.8\.7$' '^Architecture: amd64$'
has "the .rpm" "$(rpm -qlp weft-9.8.7-1.x86_64.rpm)" "${files[@]}"
has "the .rpm's settings" "$(rpm -qcp weft-9.8.7-1.x86_64.rpm)" '^/etc/default/weft$'
has "the SBOM" "$(<weft_9.8.7_linux_amd64.cdx.json)" '"bomFormat": "CycloneDX"' 'pkg:golang/go.etcd.io/bbolt@'

has "the bundle" "$(tar -tvzf weft-plugin-9.8.7-amd64.tar.gz)" ' weft-plugin/LICENSE$' '^-rwxr-xr-x 0/0 .* weft-plugin/rootfs/weft$' \
	' weft-plugin/rootfs/usr/sbin/iptables-nft -> xtables-nft-multi$'
tar -xzf weft-plugin-9.8.7-amd64.tar.gz -C "$dir"
in_source=$("$top/hack/version.sh")
sed "s/weft $in_source:/weft 9.8.7:/" "$top/plugin.json" | cmp - "$dir/weft-plugin/config.json"
cmp "$dir/weft-plugin/weft" weft_9.8.7_linux_amd64
for part in docs examples; do
	diff -r --exclude='*.go' "$top/$part" "$dir/weft-plugin/$part" || bad "the bundle has other $part; see hack/manual.sh"
done

has "the checksums" "$(<SHA256SUMS)" ' weft-9\.8\.7-debian-sources\.tar$'
tar -xf weft-9.8.7-debian-sources.tar -C "$dir"
diff -r --no-dereference --exclude=Sources --exclude='*+later.*' "$dir/mirror" "$dir/debian-sources" ||
	bad "the sources are not those of the plugin's packages"

# weft-ipam is a file of its own, and no Docker host gets any of it.
ipam=weft-ipam_9.8.7_linux_amd64
has "weft-ipam --version" "$(./$ipam --version)" '^weft-ipam 9\.8\.7 \(commit [^ ]+\)$'
has "weft-ipam's build" "$(go version -m $ipam)" 'CGO_ENABLED=0$'
has "the checksums" "$(<SHA256SUMS)" " $ipam\$" " $ipam\.cdx\.json\$"
listed=$(tar -tzf weft-plugin-9.8.7-amd64.tar.gz && dpkg-deb -c weft_9.8.7_amd64.deb && rpm -qlp weft-9.8.7-1.x86_64.rpm)
outside_manual=$(grep -vE '/contrib/weft-ipam(/|/README\.md)?$' <<<"$listed")
! grep weft-ipam <<<"$outside_manual" || bad "the bundle or a package has weft-ipam"
linked=$(cd "$top" && go list -deps ./cmd/weft)
! grep -E '/weft/contrib/|gophercloud' <<<"$linked" || bad "the plugin links a part of weft-ipam"

# go install, with a repository of this tree's files in the place of the public
# one. Other modules come from this machine's cache, which stays as it is, and
# -trimpath shares compiled packages with the release.
module=$(cd "$top" && go list -m)
git init -q --bare "$dir/git"
repository=(git -C "$top" --git-dir "$dir/git" --work-tree "$top" -c user.name=test -c user.email=test@example.invalid -c commit.gpgsign=false)
"${repository[@]}" add -A
"${repository[@]}" commit -qm test
commit=$("${repository[@]}" rev-parse --short=12 HEAD)
proxy=file://$(go env GOMODCACHE)/cache/download,$(go env GOPROXY)
GIT_CONFIG_COUNT=1 GIT_CONFIG_KEY_0=url.file://$dir/git.insteadOf GIT_CONFIG_VALUE_0=https://$module GIT_ALLOW_PROTOCOL=file \
	GONOPROXY=$module GONOSUMDB='*' GOPROXY=$proxy GOMODCACHE=$dir/modules GOBIN=$dir/out/go GOFLAGS='-trimpath -modcacherw' \
	CGO_ENABLED=0 go install "$module/cmd/weft@$commit" 2>"$dir/log" || bad "go install: $(<"$dir/log")"
has "the version after go install" "$("$dir/out/go/weft" version)" "^weft $in_source \(commit $commit,"

# The same repository as a clone without tags, as an archive, and with a wrong tag.
git clone -q "$dir/git" "$dir/clone"
git -C "$dir/clone" archive --prefix=archive/ HEAD | tar -x -C "$dir"
for tree in clone archive; do
	env -u MAKEFLAGS -u COMMIT make -sC "$dir/$tree" build VERSION=
	has "the version of the $tree" "$("$dir/$tree/build/weft" version)" "^weft $in_source \(commit $commit,"
done
git -C "$dir/clone" update-ref refs/tags/v99.0.0 HEAD
! VERSION=99.0.0 REGISTRY= "$dir/clone/hack/release.sh" "$dir/tagged" 2>"$dir/log" || bad "a release of a tag that the source contradicts"
has "the refusal" "$(<"$dir/log")" "^tag v99\.0\.0: the source says $in_source;"

dpkg-deb -x weft_9.8.7_amd64.deb "$dir/root"
diff -r --no-dereference "$dir/weft-plugin" "$dir/root/usr/lib/weft/plugin" || bad "the .deb has another bundle"
has "weft version" "$("$dir/root/usr/bin/weft" version)" '^weft 9\.8\.7 '
has "the man page" "$(zcat "$dir/root/usr/share/man/man8/weft-status.8.gz")" '\.TH "WEFT-STATUS" "8"'
has "the completion" "$("$dir/root/usr/bin/weft" __complete stat 2>/dev/null)" '^status'
sed -i "s,=/usr/bin/,=$dir/root/usr/bin/," "$dir/root/usr/lib/systemd/system/weft.service"
systemd-analyze verify --man=no "$dir/root/usr/lib/systemd/system/weft.service" 2>"$dir/unit" || bad "weft.service: $(<"$dir/unit")"

# The notices beside a program name each module that the linker has recorded, with a license.
for program in weft_*_linux_amd64 "$ipam"; do
	notices=$program.notices.txt
	has "the checksums" "$(<SHA256SUMS)" " $notices\$"
	headings=$(grep -E '^(===|---) ' "$notices")
	has "$notices" "$headings" "^--- $module/LICENSE\$" "^=== Go's standard library $(go version "$program" | cut -d ' ' -f 2)" '^--- std/LICENSE$'
	modules=$(go version -m "$program" | awk '$1 == "dep" {print $2, $3}')
	while read -r name number; do
		grep -qxF "=== $name $number" <<<"$headings" || bad "$notices has no $name $number"
		grep -qiE "^--- $name/(licen|copying)" <<<"$headings" || bad "$notices has no license of $name"
	done <<<"$modules"
done
notices=$dir/weft-plugin/rootfs/NOTICES.txt
cmp -n "$(stat -c %s weft_*.notices.txt)" weft_*.notices.txt "$notices"
cmp "$notices" "$dir/weft-plugin/NOTICES.txt"
cmp "$notices" "$dir/root/usr/share/doc/weft/copyright"
mkdir "$dir/whole-manual"
"$top/hack/manual.sh" "$dir/whole-manual"
diff -r --exclude=copyright "$dir/whole-manual" "$dir/root/usr/share/doc/weft" || bad "the .deb has another manual; see hack/nfpm.yaml"
sum=$(sha256sum <"$notices" | cut -c-64)
has "the .rpm" "$(rpm -qp --dump ./*.rpm)" "^/usr/share/doc/weft/copyright .* $sum " "^/usr/lib/weft/plugin/rootfs/NOTICES\.txt .* $sum "
for line in '^--- github.com/coreos/go-iptables/NOTICE$' '^--- github.com/compose-spec/compose-go/v2/dotenv/LICENSE$' \
	'^=== Cytoscape\.js [0-9.]+$' 'The Cytoscape Consortium' 'Gaetan Renaudeau' '^--- lodash, ' '^Source: '{glibc,iptables,ca-certificates}' [0-9]' \
	'^ *GNU GENERAL PUBLIC LICENSE$' '^ *GNU LESSER GENERAL PUBLIC LICENSE$'; do
	grep -qE -- "$line" "$notices" || bad "the notices have no $line"
done
diff <(sed -n 's/^File: //p' "$notices" | sort) <(find "$dir/weft-plugin/rootfs" -type f ! -name weft ! -name NOTICES.txt -printf '/%P\n' | sort) ||
	bad "the notices list other files than the plugin has"

# refuses MESSAGE COMMAND... fails unless the command fails with that message.
refuses() {
	! "${@:2}" >/dev/null 2>"$dir/log" || bad "$2 succeeds, and should say $1"
	has "the refusal" "$(<"$dir/log")" "$1"
}
rm "$dir"/mirror/iptables_*.tar.xz
refuses '^source packages are missing' "$top/hack/debian-sources.sh" "$dir/sources.tar" "$notices"
cp -R "$top/build/cache/amd64" "$dir/packages"
debian_notices=("$top/hack/debian-notices.sh" "$dir/weft-plugin/rootfs" "$dir/packages")
for file in common-licenses/LGPL-2.1 root/usr/share/doc/libmnl0/copyright; do
	rm "$dir/packages/$file"
	refuses "$file: missing" "${debian_notices[@]}"
done
echo stray >"$dir/weft-plugin/rootfs/usr/sbin/stray"
refuses '^/usr/sbin/stray: from no known package' "${debian_notices[@]}"
mkdir "$dir/unlicensed"
echo 'module example.invalid/unlicensed' >"$dir/unlicensed/go.mod"
echo 'package main' >"$dir/unlicensed/license.go"
refuses '^example.invalid/unlicensed: no license' env -C "$dir/unlicensed" "$top/hack/go-notices.sh" .

# The package's service under systemd, its plugin, then the program of go install,
# each with a first network of a real engine.
"$top/hack/systemd.sh" .. bash -e <<'EOF' >"$dir/service" 2>&1 || bad "the service: $(<"$dir/service")"
trap '[ $? = 0 ] || { echo "failed: $BASH_COMMAND"; journalctl -u weft -u engine -u installed --no-pager; }' EXIT
package=/run/dir/9.8.7/weft_9.8.7_amd64.deb
cd /
ip link set lo up
export DOCKER_HOST=unix:///run/engine.sock
echo '{}' >/run/engine.json
systemd-run -u engine -p Delegate=yes dockerd --config-file /run/engine.json --host $DOCKER_HOST --data-root /run/engine \
	--log-level warn --storage-driver vfs --exec-opt native.cgroupdriver=cgroupfs
soon() {
	for _ in $(seq 300); do "$@" >/dev/null 2>&1 && return || sleep 0.2; done
	"$@"
}
# first_network WEFT [DRIVER] has two containers talk through the engine's FORWARD chain.
first_network() {
	soon docker version
	tar -cC / bin/busybox | docker import - busybox
	docker network create -d "${2:-weft}" --ipam-driver "${2:-weft}" net1
	docker run -d --name web --network net1 -p 8081:80 busybox /bin/busybox httpd -f -h /etc
	soon curl -fm 2 --noproxy '*' http://127.0.0.1:8081/hostname
	docker run --rm --network net1 busybox /bin/busybox wget -qO- http://web/hostname
	iptables -S FORWARD | grep weft
	"$1" status endpoints | grep web
	docker rm -f web
	docker network rm net1
}
echo >/usr/local/bin/weft
dpkg -i $package | grep '^/usr/local/bin/weft hides /usr/bin/weft'
rm /usr/local/bin/weft
[ "$(systemctl is-enabled weft)" = disabled ] # Docker may have the plugin
systemctl enable --now weft
for _ in $(seq 50); do weft status | grep serving && break || sleep 0.1; done
weft status --json | grep '"version": "9.8.7"'
first_network weft
process=$(systemctl show -P MainPID weft)
dpkg -i $package # an upgrade restarts it
for _ in $(seq 50); do weft status | grep serving && break || sleep 0.1; done
[ "$(systemctl show -P MainPID weft)" != "$process" ]
weft uninstall 2>&1 | grep -F 'type weft uninstall --all (for the service, first systemctl disable --now weft)'
systemctl disable --now weft
weft uninstall --all
[ -z "$(nft list tables | grep weft)" ]
systemctl mask weft
dpkg -i $package
systemctl unmask weft
mkdir /run/shop
cd /run/shop
echo 'services: {web: {image: busybox, command: /bin/busybox httpd -f, stop_signal: SIGKILL}}' >docker-compose.yml
docker-compose up -d
weft migrate --yes 2>&1 | grep -F 'not installed; type weft install,'
weft install
weft help | grep -E 'is in /usr/(share/doc/weft|lib/weft/plugin)\.$' # dpkg may be set to omit /usr/share/doc
cmp /run/engine/plugins/*/rootfs/NOTICES.txt /usr/lib/weft/plugin/NOTICES.txt
weft migrate --yes
[ "$(docker network inspect -f '{{.Driver}}' shop_default)" = weft:latest ]
weft migrate --undo --yes
docker-compose down
[ ! -e /usr/local/bin/weft ]
[ ! -e /usr/local/share/doc/weft ]
/usr/lib/weft/plugin/weft install --bin-dir /usr/bin
[ ! -e /usr/share/doc/weft/.installed ]
[ ! -L /usr/share/man/man8/weft.8 ]
first_network weft weft:latest
weft uninstall --all --bin-dir /usr/bin | grep 'belongs to a package'
[ -z "$(docker plugin ls -q)" ]
dpkg -r weft
[ ! -e /usr/lib/weft ]
[ -e /var/lib/weft/weft.db ]
dpkg -P weft
[ ! -e /var/lib/weft ]
[ ! -e /etc/default/weft ]
/run/dir/go/weft uninstall
systemd-run -u installed /run/dir/go/weft serve
soon /run/dir/go/weft status
first_network /run/dir/go/weft
EOF
echo "release: $(ls | wc -l) files are as they should be"
