package doctor

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/engine"
	"github.com/weftnet/weft/ipam/poolstatus"
)

func TestOnlyStoppedContainerIsReportedAsDisplaced(t *testing.T) {
	f := factsWithNetworks("29.6.2")
	a := netip.MustParseAddr("192.168.1.53")
	f.Plugins[0].DisplacedNames = []poolstatus.DisplacedName{{Name: "pihole", Address: a, By: "adguard"}, {Name: "removed", Address: a, By: "adguard"}}
	f.Engine.Containers = []engine.Container{{Name: "pihole", State: engine.ContainerState{Status: "exited"}}}
	got := checkDisplacedContainers(f)
	if len(got) != 1 || !strings.Contains(got[0].Do, "docker start pihole") {
		t.Errorf("%+v, want one finding for pihole", got)
	}
}
