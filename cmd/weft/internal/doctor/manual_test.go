package doctor_test

import (
	"flag"
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/doctor"
	"github.com/weftnet/weft/cmd/weft/internal/inspect/hostinfo"
	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
)

var update = flag.Bool("update", false, "write the table of codes in docs/reference/codes.md instead of comparing with it")

// commandsPage returns the page of the manual that describes weft doctor.
func commandsPage(t *testing.T) string {
	t.Helper()
	text, err := os.ReadFile("../../../../docs/commands.md")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// The last table of codes.md is generated from the kinds of findings. The text above it is written by hand.
func TestManualListsEveryFindingCode(t *testing.T) {
	const (
		path   = "../../../../docs/reference/codes.md"
		header = "| code | severity | what is wrong |\n|---|---|---|\n"
	)
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	above, _, found := strings.Cut(string(page), header)
	if !found {
		t.Fatalf("docs/reference/codes.md has no table that begins with\n%s", header)
	}
	var want strings.Builder
	want.WriteString(above + header)
	for _, k := range health.Kinds() {
		fmt.Fprintf(&want, "| `%s` | %s | %s |\n", k.Code, k.Severity, k.Title)
	}
	if string(page) == want.String() {
		return
	}
	if !*update {
		t.Fatalf("docs/reference/codes.md is outdated; run go test ./cmd/weft/internal/doctor -run %s -update", t.Name())
	}
	if err := os.WriteFile(path, []byte(want.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

func TestManualSampleMatchesDoctorOutput(t *testing.T) {
	vtep := netip.MustParseAddr("192.168.1.12")
	p := doctor.Plugin{
		Host: hoststatus.Empty(), Files: hostinfo.Files{Open: 40, Limit: 1024}, Bytes: 1 << 40, Inodes: 1 << 20,
		Paths: map[netip.Addr]int{vtep: 1400},
	}
	p.Version = "0.1.0"
	p.Networks = []status.Network{
		{ID: "1a2b3c4d5e6f", Mode: "bridge", Link: "wfb1"},
		{Mode: "overlay", VNI: 4242, MTU: 1450, Underlay: netip.MustParseAddr("192.168.1.11")},
	}
	p.Cluster.Peers = []cluster.Peer{{Name: "host2", VTEP: vtep, Networks: []uint32{4242}}}
	f := doctor.Facts{
		Version: p.Version, Plugins: []doctor.Plugin{p}, Flushers: []string{"/etc/nftables.conf"}, Backend: "iptables",
		Engine: &engine.Engine{Version: "28.5.2", Networks: []engine.Network{{ID: "1a2b3c4d5e6f", Name: "shop"}}},
		Host: hostinfo.Host{
			Kernel: "6.1.0-40-amd64", Links: []hostinfo.Link{{Name: "wfb1", Kind: "bridge", Ours: true}, {Name: "wg0"}},
			Routes: []hostinfo.Route{{To: netip.MustParsePrefix("10.8.0.0/24"), Link: "wfb1"}, {To: netip.MustParsePrefix("10.0.0.0/8"), Link: "wg0"}},
		},
	}
	var out strings.Builder
	if err := f.Document().Print(&out); err != nil {
		t.Fatal(err)
	}
	_, sample, _ := strings.Cut(commandsPage(t), "\n$ weft doctor\n")
	sample, _, _ = strings.Cut(sample, "```")
	if sample == "" || !strings.Contains(out.String(), sample) {
		t.Errorf("commands.md shows something else than\n%s", &out)
	}
}
