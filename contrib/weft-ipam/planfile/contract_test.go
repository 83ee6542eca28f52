package planfile

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"github.com/weftnet/weft/contrib/weft-ipam/server/servertest"
)

const lab = `{
  "ranges": ["10.20.0.0/16", "fd20::/48"],
  "networks": [
    {"name": "lab", "subnet": "10.20.0.0/24", "gateway": "10.20.0.1", "addresses": {"10.20.0.2": {"name": "printer"}}},
    {"name": "lab", "subnet": "fd20::/64", "gateway": "fd20::1"}
  ]
}`

func planned(t *testing.T, text string) *File {
	t.Helper()
	p := &File{Path: filepath.Join(t.TempDir(), "plan.json")}
	if err := os.WriteFile(p.Path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return p
}

func TestPlanFileKeepsAddressServerContract(t *testing.T) {
	for family, subnet := range map[string]string{"IPv4": "10.20.0.0/24", "IPv6": "fd20::/64"} {
		t.Run(family, func(t *testing.T) {
			t.Parallel()
			servertest.Run(t, servertest.Site{Backend: planned(t, lab), NamesHolder: true, Name: "lab", Subnet: netip.MustParsePrefix(subnet)})
		})
	}
}
