package kernel

import (
	"fmt"
	"io/fs"
	"testing"
	"testing/fstest"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

func TestBoardIDUsesFirstConnectedCardAndRealUUID(t *testing.T) {
	type card struct{ bus, mac, file, value string }
	const uuid = "4c4c4544-0042-3010-8052-b4c04f4d3432"
	wired := card{bus: "pci0/03", mac: "3c:00:00:00:00:09"}
	added := card{bus: "pci0/04", mac: "3c:00:00:00:00:01"}
	onboard := card{"pci0/1f", "3c:00:00:00:00:0f", "device/acpi_index", "1"}
	dongle := card{bus: "pci0/01/usb1/1-1", mac: "00:e0:4c:00:00:01"}
	wifi := card{"mmc1", "b8:27:eb:00:00:01", "phy80211/name", "phy0"}
	pi3 := card{bus: "soc/usb1/1-1.1", mac: "b8:27:eb:00:00:02"}
	for what, c := range map[string]struct {
		uuid  string
		cards []card
		want  string
	}{
		"a PC":                  {uuid, []card{wired}, "mac " + wired.mac + " uuid " + uuid},
		"further cards":         {uuid, []card{dongle, wifi, added, wired}, "mac " + wired.mac + " uuid " + uuid},
		"an onboard card":       {"", []card{wired, onboard}, "mac " + onboard.mac},
		"a placeholder UUID":    {placeholderUUIDs[0], []card{wired}, "mac " + wired.mac},
		"a Raspberry Pi 3":      {"", []card{wifi, dongle, pi3}, "mac " + pi3.mac},
		"only Wi-Fi":            {"", []card{wifi}, "mac " + wifi.mac},
		"a laptop with USB":     {uuid, []card{dongle}, "mac " + dongle.mac + " uuid " + uuid},
		"only a removable card": {"", []card{dongle}, ""},
		"only a UUID":           {uuid, nil, ""},
		"no carrier":            {uuid, []card{{"pci0/03", wired.mac, "carrier", "0"}}, ""},
		"a random MAC address":  {uuid, []card{{"pci0/03", wired.mac, "addr_assign_type", "1"}}, ""},
		"a member of a bond":    {"", []card{{"pci0/03", added.mac, "bonding_slave/perm_hwaddr", wired.mac}}, "mac " + wired.mac},
		"QEMU's defaults":       {"", []card{{bus: "pci0/03", mac: qemuDefaultMAC}}, ""},
	} {
		sys := fstest.MapFS{"class/dmi/id/product_uuid": {Data: []byte(c.uuid)}}
		for n, card := range c.cards {
			dir := fmt.Sprintf("devices/%s/net/eth%d", card.bus, n)
			sys[fmt.Sprint("class/net/eth", n)] = &fstest.MapFile{Mode: fs.ModeSymlink, Data: []byte("../../" + dir)}
			files := map[string]string{"address": card.mac, "addr_assign_type": "0", "carrier": "1", "device/uevent": ""}
			if card.file != "" {
				files[card.file] = card.value
			}
			for name, value := range files {
				sys[dir+"/"+name] = &fstest.MapFile{Data: []byte(value + "\n")}
			}
		}
		if got := boardID(sys); got != c.want {
			t.Errorf("%s: %q, want %q", what, got, c.want)
		}
	}
}

// The test's /sys still shows the cards of the machine.
func TestBoardIDIsEmptyInAnotherNetworkNamespace(t *testing.T) {
	netnstest.Enter(t)
	if got := BoardID(); got != "" {
		t.Errorf("%q, want none", got)
	}
}
