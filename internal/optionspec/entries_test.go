package optionspec

import (
	"slices"
	"testing"
)

func TestNoEntryLeavesAPropertyOpen(t *testing.T) {
	for _, o := range NetworkOptions {
		if len(o.Modes) == 0 {
			t.Errorf("network option %s: set Modes, which says where it belongs", o.Name)
		}
		if o.Update == 0 {
			t.Errorf("network option %s: set Update, which says whether weft network update may change it", o.Name)
		}
		if o.Hosts == 0 {
			t.Errorf("network option %s: set Hosts, which says whether the hosts of an overlay must share it", o.Name)
		}
	}
	for _, o := range EndpointOptions {
		if len(o.Modes) == 0 {
			t.Errorf("endpoint option %s: set Modes, which says where it belongs", o.Name)
		}
	}
	for _, o := range DHCPOptions {
		if o.Scope == 0 {
			t.Errorf("DHCP option %s: set Scope, which says whether a single container can have it", o.Name)
		}
	}
}

func TestNoOptionIsDeclaredTwice(t *testing.T) {
	var ofNetworks []string
	for _, o := range NetworkOptions {
		ofNetworks = append(ofNetworks, o.Name)
	}
	for _, names := range [][]string{ofNetworks, endpointNames(), IPAMNames(), settings} {
		for i, name := range names {
			if slices.Contains(names[:i], name) {
				t.Errorf("%s is declared twice", name)
			}
		}
	}
}
