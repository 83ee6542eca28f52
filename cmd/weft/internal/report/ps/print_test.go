package ps

import (
	"net/netip"
	"strings"
	"testing"
)

func TestStatusMakesRoomForPortsOnlyIfAllContainersRun(t *testing.T) {
	c := Container{Name: "paperless-ngx-production-webserver-1"}
	c.Networks = []Network{{"red", []netip.Addr{netip.MustParseAddr("198.51.100.54")}}}
	c.Ports = []Port{{Proto: "tcp", Addr: netip.MustParseAddr("127.0.0.1"), HostPort: 8443, ContainerPort: 443}}
	for state, want := range map[string]string{"running": "-1  198.51.100.54  127.0.0.1:8443->443\n", "restarting": "restarting"} {
		c.State = state
		var out strings.Builder
		if err := Print(&out, []Container{c}, 80); err != nil || !strings.Contains(out.String(), want) {
			t.Errorf("want %q in:\n%s%v", want, &out, err)
		}
	}
}
