package health

import (
	"strings"
	"testing"
)

func TestAdviceNamesCommands(t *testing.T) {
	for code, want := range map[Code]string{
		NamesUnserved:   "weft install --docker-socket",
		ServiceUnserved: "weft set engine.source=",
		VersionDiffers:  "weft install",
		MetricsUnserved: "weft set METRICS=",
		HostIDDuplicate: "weft set --restart",
		HostAlone:       "weft cluster join",
		RoutedPolicy:    "weft cluster join",
	} {
		if got := kinds()[code].Do; !strings.Contains(got, want) {
			t.Errorf("%s advises %q, want %q in it", code, got, want)
		}
	}
}

func TestAdviceNamesPortsOfSwarm(t *testing.T) {
	for code, want := range map[Code]string{HostUnreachable: "7948", HostIndirect: "7948", HostRelayed: "7958"} {
		if got := kinds()[code].Do; !strings.Contains(got, want+" in a swarm") {
			t.Errorf("%s advises %q, want port %s in it", code, got, want)
		}
	}
}
