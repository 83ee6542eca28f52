package create

import (
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/engine"
)

func TestInternalReachesDockerAndOtherHosts(t *testing.T) {
	c := clustered(cluster.Survey{})
	const docker = "--ipam-driver weft:latest --internal "
	expect(t, c, Flags{Internal: true}, docker+"blue\n")
	expect(t, c, Flags{Internal: true, LAN: true}, docker+"-o ")
	expect(t, c, Flags{Internal: true, Overlay: true}, docker+"-o mode=overlay", "  weft network create blue --overlay --internal\n")
}

func TestExistingNetworkMustBeAsInternalAsRequested(t *testing.T) {
	c := testCommand()
	c.Networks = []engine.Network{{Name: "blue", Driver: "weft:latest"}}
	expect(t, c, Flags{Internal: true}, "^error", "exists already, without --internal", "docker network rm blue")
	c.Networks[0].Internal = true
	expect(t, c, Flags{}, "^error", "exists already, with --internal", "docker network rm blue")
	expect(t, c, Flags{Internal: true}, "^Network blue exists already", "error: <nil>")
}

func TestComposeBlockIsInternal(t *testing.T) {
	for want, f := range map[string]Flags{
		"\n    internal: true\n":                          {Internal: true},
		"weft network create blue --overlay --internal\n": {Internal: true, Overlay: true},
	} {
		f.Plugin = DefaultPlugin
		r, err := f.Parse("blue")
		if err != nil {
			t.Fatal(err)
		}
		if block, err := testCommand().composeBlock(r, false); err != nil || !strings.Contains(block, want) {
			t.Errorf("%+v: %q is missing in %q, error %v", f, want, block, err)
		}
	}
}
