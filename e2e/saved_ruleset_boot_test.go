//go:build e2e

package e2e

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestNftablesServiceStartsFromRulesetSavedWithWeft saves the ruleset of a running host, and gives it to a systemd
// without weft's links.
func TestNftablesServiceStartsFromRulesetSavedWithWeft(t *testing.T) {
	t.Parallel()
	const nft = "/usr/sbin/nft" // The file is saved by the program that the service loads it with.
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t, "UNDERLAY=lan0")
	e.WeftNetwork(t, "blue", "-o", "mode=overlay", "-o", "vni="+harness.BlueVNI, "--subnet", harness.Blue4)
	e.WeftNetwork(t, "shop", "-o", "rate_out=10mbit")
	e.Run(t, "app", "--network", "blue")
	e.Run(t, "web", "--network", "shop", "-p", "8080:80")
	e.Net(t, "nft", "table inet owner { chain input { type filter hook input priority 0; tcp dport 23 drop; }; }")
	shared := t.TempDir()
	if err := os.CopyFS(shared, os.DirFS("../cmd/weft/internal/manage/install/units")); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(shared, "saved"), []byte(e.Net(t, nft, "list", "ruleset")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	const boot = `systemctl stop nftables
		rm -rf /etc/systemd/system/nftables.service.d
		systemctl daemon-reload
		cp /run/dir/saved /etc/nftables.conf
		if systemctl start nftables; then echo "the file loads without the drop-in"; exit 1; fi

		install -D -m 644 /run/dir/nftables-weft.conf /etc/systemd/system/nftables.service.d/weft.conf
		install -m 644 /run/dir/nftables-weft.sh /etc/systemd/system/nftables.service.d/weft.sh
		install -m 644 /run/dir/nftables-weft-reload.conf /etc/systemd/system/nftables.service.d/00-weft-reload.conf
		install -m 644 /run/dir/nftables-weft-reload.sh /etc/systemd/system/nftables.service.d/weft-reload.sh
		systemctl daemon-reload
		systemctl start nftables || { journalctl --no-pager --unit nftables; exit 1; }
		nft list chain inet owner input
		if nft list ruleset | grep weft; then exit 1; fi
		cmp /run/dir/saved /etc/nftables.conf

		echo mistake >>/etc/nftables.conf
		if systemctl restart nftables; then echo "the file loads with a mistake"; exit 1; fi
		cp /run/dir/saved /etc/nftables.conf
		systemctl reset-failed nftables # It also resets the limit of five starts in ten seconds.
		systemctl start nftables
		nft list chain inet owner input

		echo 'table inet edited { }' >/etc/nftables.conf
		systemctl reload nftables
		nft list table inet edited

		rm /etc/systemd/system/nftables.service.d/weft.sh
		systemctl restart nftables
		nft list table inet edited`
	if out, err := exec.Command("../hack/systemd.sh", shared, "bash", "-exc", boot).CombinedOutput(); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}

// TestOwnersFirewallLoadsAtBootFromSavedRuleset checks the drop-in of weft install, from its installation to its removal.
func TestOwnersFirewallLoadsAtBootFromSavedRuleset(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the drop-in for nftables.service, through reboots")
	const (
		dropIn       = "/etc/systemd/system/nftables.service.d/weft.conf"
		listOwnRules = "nft list chain inet owner input"
	)
	h := harness.NewManagedLAN(t).Boot(t, "one", harness.Networkd)
	h.Unpack(t, harness.Suite.Bundle)
	if out := h.Must(t, "weft-plugin/weft install 2>&1"); !strings.Contains(out, dropIn) {
		t.Errorf("weft install does not name the drop-in: %s", out)
	}
	h.Must(t, `docker network create -d weft:latest --ipam-driver weft:latest --subnet 10.44.0.0/24 -o mode=overlay blue
		weft network create shop -o rate_out=10mbit
		docker run -d --restart always --name app --network blue nginx
		docker run -d --restart always --name web --network shop -p 8080:80 nginx
		nft 'table inet owner { chain input { type filter hook input priority 0; tcp dport 23 drop; }; }'
		nft list ruleset >/etc/nftables.conf
		cp /etc/nftables.conf saved
		systemctl enable nftables`)
	if _, err := h.Run("unshare --net nft -c -f saved"); err == nil {
		t.Fatal("the saved ruleset loads without weft's links, so it tests nothing")
	}

	h.Reboot(t)
	h.Must(t, "systemctl is-active nftables; cmp saved /etc/nftables.conf; test ! -e /run/weft-nftables; "+listOwnRules)
	h.Eventually(t, "busybox wget -q -O - 127.0.0.1:8080")

	h.Must(t, "sed -i 's/dport 23 /dport 24 /' /etc/nftables.conf; systemctl restart nftables; "+listOwnRules+" | grep 'dport 24'")
	report := h.Must(t, "weft doctor --json || true")
	lacks(t, report, "firewall-saved")
	var doctor struct{ Findings []struct{ Code, Do string } }
	if err := json.Unmarshal([]byte(report), &doctor); err != nil {
		t.Fatal(err)
	}
	for _, f := range doctor.Findings {
		if f.Code == "firewall-reload" {
			h.Must(t, f.Do[strings.Index(f.Do, "cp "):])
		}
	}
	h.Must(t, "systemctl reload nftables; test -e /etc/nftables.conf.with-weft")

	h.Must(t, "docker rm -f app web; docker network rm blue shop; weft uninstall --all")
	wantScriptOutput(t, h, "find /etc/systemd -path '*nftables.service.d*'", "")
}
