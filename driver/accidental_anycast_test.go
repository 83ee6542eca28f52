package driver

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/driver/mode"
	"github.com/weftnet/weft/driver/record"
)

func TestRoutedNetworkWithoutRangeLogsAnycastWarning(t *testing.T) {
	for _, c := range []struct {
		mode  string
		alone netip.Prefix
		want  bool
	}{
		{"routed", netip.MustParsePrefix("10.1.0.0/24"), true},
		{"routed", netip.MustParsePrefix("10.1.0.0/26"), false},
		{"routed", netip.Prefix{}, false},
		{"bridge", netip.MustParsePrefix("10.1.0.0/24"), false},
	} {
		r := newRigWith(t, func(config *Config) {
			config.Backends[record.ModeRouted] = mode.Routed{}
			config.Source = func(netip.Prefix) (netip.Prefix, string) { return c.alone, "/" }
		})
		r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"mode":"`+c.mode+`"}`))
		warned := slices.ContainsFunc(r.log.AllEntries(), func(e *logrus.Entry) bool { return strings.Contains(e.Message, "anycast") })
		if warned != c.want {
			t.Errorf("mode %s with range %v: warned: %t", c.mode, c.alone, warned)
		}
	}
}
