#!/usr/bin/env bash
# Makes a release for amd64 with a key of its own, and checks what people get:
# packages, checksums, signature, SBOM.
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

mkdir -p "$dir/out/1.1.0" # an earlier release
printf '\n\n' | minisign -G -W -p "$dir/key.pub" -s "$dir/key" >/dev/null
mkdir "$dir/1.2.0" && touch "$dir/1.2.0/mine"
! VERSION=1.2.0 hack/release.sh "$dir" 2>"$dir/log" || bad "a release in a directory with other files"
has "the refusal" "$(<"$dir/log")" 'name an empty directory$'
[ -e "$dir/1.2.0/mine" ] || bad "a release deleted other files"
VERSION=v1.2.0 ARCHES=amd64 SIGN_KEY=$dir/key hack/release.sh "$dir/out" >"$dir/log" 2>&1 || { cat "$dir/log" >&2; bad "no release"; }
[ -d "$dir/out/1.1.0" ] || bad "the earlier release is gone"
cd "$dir/out/1.2.0"

# The commands of docs/install.md.
minisign -Vm SHA256SUMS -p "$dir/key.pub"
sha256sum --check --quiet --ignore-missing SHA256SUMS
echo >>weft_1.2.0_amd64.deb
! sha256sum --check --status SHA256SUMS || bad "a changed package has the right sum"
truncate -s -1 weft_1.2.0_amd64.deb
echo >>SHA256SUMS
! minisign -QVm SHA256SUMS -p "$dir/key.pub" 2>/dev/null || bad "changed checksums have a valid signature"

files=('/usr/bin/weft$' '/usr/share/man/man8/weft\.8\.gz$' '/usr/share/man/man8/weft-status\.8\.gz$' '/usr/lib/systemd/system/weft\.service$'
	'/usr/share/bash-completion/completions/weft$' '/usr/share/zsh/(vendor-completions|site-functions)/_weft$' '/usr/share/fish/vendor_completions.d/weft\.fish$' '/etc/default/weft$' '/usr/share/doc/weft/docs/firewall\.md$')
has "the .deb" "$(dpkg-deb -c weft_1.2.0_amd64.deb)" "${files[@]}" '^-rwxr-xr-x root/root .*/usr/bin/weft$' '^-rw------- root/root .*/etc/default/weft$'
has "the .deb's description" "$(dpkg-deb -f weft_1.2.0_amd64.deb)" '^Package: weft$' '^Version: 1\.2\.0$' '^Architecture: amd64$'
has "the .rpm" "$(rpm -qlp weft-1.2.0-1.x86_64.rpm)" "${files[@]}"
has "the .rpm's settings" "$(rpm -qcp weft-1.2.0-1.x86_64.rpm)" '^/etc/default/weft$'
has "the SBOM" "$(<weft_1.2.0_linux_amd64.cdx.json)" '"bomFormat": "CycloneDX"' 'pkg:golang/go.etcd.io/bbolt@'

dpkg-deb -x weft_1.2.0_amd64.deb "$dir/root"
has "weft version" "$("$dir/root/usr/bin/weft" version)" '^weft 1\.2\.0 '
has "the man page" "$(zcat "$dir/root/usr/share/man/man8/weft-status.8.gz")" '\.TH "WEFT-STATUS" "8"'
has "the completion" "$("$dir/root/usr/bin/weft" __complete stat 2>/dev/null)" '^status'
sed -i "s,=/usr/bin/,=$dir/root/usr/bin/," "$dir/root/usr/lib/systemd/system/weft.service"
systemd-analyze verify --man=no "$dir/root/usr/lib/systemd/system/weft.service" 2>"$dir/unit" || bad "weft.service: $(<"$dir/unit")"

# The package's service, under systemd.
"$top/hack/systemd.sh" . bash -e <<'EOF' >"$dir/service" 2>&1 || bad "the service: $(<"$dir/service")"
trap 'echo "line $LINENO"; journalctl -u weft --no-pager' ERR
package=/run/dir/weft_1.2.0_amd64.deb
ip link set lo up
echo >/usr/local/bin/weft
dpkg -i $package | grep '^/usr/local/bin/weft hides /usr/bin/weft'
rm /usr/local/bin/weft
[ "$(systemctl is-enabled weft)" = disabled ] # Docker may have the plugin
systemctl enable --now weft
for _ in $(seq 50); do weft status | grep serving && break || sleep 0.1; done
weft status --json | grep '"version": "1.2.0"'
process=$(systemctl show -P MainPID weft)
dpkg -i $package # an upgrade restarts it
for _ in $(seq 50); do weft status | grep serving && break || sleep 0.1; done
[ "$(systemctl show -P MainPID weft)" != "$process" ]
systemctl mask --now weft
dpkg -i $package
systemctl unmask weft
dpkg -r weft
[ -e /var/lib/weft/weft.db ]
dpkg -P weft
[ ! -e /var/lib/weft ] && [ ! -e /etc/default/weft ]
EOF
echo "release: $(ls | wc -l) files are as they should be"
