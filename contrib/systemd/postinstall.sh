#!/bin/sh
# A command that was built on this host comes first in PATH.
for other in /usr/local/sbin/weft /usr/local/bin/weft; do
	[ ! -e "$other" ] || echo "$other hides /usr/bin/weft of this package: remove it, then run hash -r"
done
systemctl is-active --quiet weft.service 2>/dev/null || echo "To install or upgrade Docker's plugin, type: sudo weft install"
# After an upgrade, a running service changes to the new program.
[ -d /run/systemd/system ] || exit 0
systemctl daemon-reload
systemctl try-restart weft.service || true # masked, where Docker has the plugin
