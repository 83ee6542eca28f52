package daemon

import (
	"slices"
	"testing"
)

// The keys are spelled out, because they are stored: a component that forgets one loses it at a reinstallation.
func TestBackupSelectsEachKindOfRecordOnce(t *testing.T) {
	omitted := []string{"host/wireguard", "host/ipsec", "history/x", "ipam/blocks/x"}
	keys := backupKeys()
	for name, c := range map[string]struct{ prefixes, want []string }{
		"identity": {keys.Identity, []string{
			instanceKey, machineKey, "host/id", "host/former-duids", "host/rare-subnets",
			"ipam/duid", "ipam/replaced-duids", "ipam/ula", "swarm/self",
		}},
		"persistent": {keys.Persistent, []string{
			"network/n", "antispoof/n", "onlink/n", "parent/n", "pooluser/n", "owndns/n", "router/n", "egress-switch/n",
			"published/x", "kept-ports/x", "port-grants/x", "fixed-subnets/n", "last-groups/x", "policy/x",
			"ipam/pool/x", "ipam/addr/x", "ipam/name/x", "ipam/kept/x", "ipam/tenant-kept/x", "ipam/pinned/x", "ipam/back",
			"ipam/dhcp-static/x", "ipam/dhcp-mac/x", "ipam/dhcp-displaced/x", "ipam/dhcp-granted/x", "ipam/dhcp-clients/x",
			"ipam/lease/x", "ipam/server/x", "ipam/server-static/x", "ipam/release/x", "vpn",
		}},
		"per boot": {keys.PerBoot, []string{"endpoint/n/e", "gateway/n/e", "closed-ports/n/e", "parts/x", "services/x"}},
	} {
		db := storeWithKeys(t, slices.Concat(omitted, c.want)...)
		list, err := collectRecords(t.Context(), db, c.prefixes, maxBackupRecords)
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range list {
			got = append(got, r.Key)
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the backup has\n%q, want\n%q", name, got, c.want)
		}
	}
}
