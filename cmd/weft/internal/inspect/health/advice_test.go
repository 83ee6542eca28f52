package health

import (
	"strings"
	"testing"
)

func TestAdviceNamesCommands(t *testing.T) {
	for code, want := range map[Code]string{
		NamesUnserved:   "weft install --docker-socket",
		ServiceUnserved: "weft install --docker-socket",
		VersionDiffers:  "weft install",
		MetricsUnserved: "weft set METRICS=",
		HostIDDuplicate: "weft set --restart",
		HostAlone:       "weft cluster join",
		RoutedPolicy:    "weft cluster join",
	} {
		if got := kinds[code].Do; !strings.Contains(got, want) {
			t.Errorf("%s advises %q, want %q in it", code, got, want)
		}
	}
}
