package resolver

import (
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

func TestProbeNamesDifferFromContainerNames(t *testing.T) {
	for name, want := range map[string]bool{NewProbeName("backend"): true, "weft-probe-1.backend": false, "web.weft-probe-0123abcd.test": false} {
		if IsProbeName(name) != want {
			t.Errorf("%s: want %t", name, want)
		}
	}
}

// The address must never change, because the files of installed hosts contain it.
func TestEachInstanceHasItsOwnFixedHostAddress(t *testing.T) {
	address := func(name string) string {
		in, err := datapath.InstanceOf(name)
		if err != nil {
			t.Fatal(err)
		}
		return HostAddress(in).String()
	}
	const want = "127.101.102.116:153"
	if got := address("local"); got != want {
		t.Errorf("the default instance has %s, want %s", got, want)
	}
	if address("second") == want {
		t.Error("another instance has the address of the default one")
	}
}
