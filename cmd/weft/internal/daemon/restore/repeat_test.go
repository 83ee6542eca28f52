package restore

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"
)

const givenSubnet = `"Config":[{"Subnet":"10.0.0.0/24"}]`

// networkWithContainer returns a network with weft's IPAM and a running container at 10.0.0.9.
func networkWithContainer(t *testing.T, driver, ipam string) (n Network) {
	t.Helper()
	text := `{"Id":"n1","Name":"lan","Scope":"local","Driver":"` + driver + `","Plugin":"weft","IPAM":{"Driver":"weft",` + ipam + `},
		"Containers":[{"Name":"web","Sandbox":"/ns","EndpointID":"e1","NetworkID":"n1","IPAddress":"10.0.0.9","IPPrefixLen":24}]}`
	if err := json.Unmarshal([]byte(text), &n); err != nil {
		t.Fatal(err)
	}
	return n
}

func (f *fake) restorer() *Restorer {
	return &Restorer{Call: f.call, Driver: func(string) (Driver, error) { return f, nil }}
}

// count returns how many recorded calls begin with prefix.
func (f *fake) count(prefix string) (n int) {
	for _, line := range f.lines {
		if strings.HasPrefix(line, prefix) {
			n++
		}
	}
	return n
}

// When `weft network restore` runs a second time, the network exists, but the container still has no record.
func TestRepeatedRestoreRequestsAddressFromItsPool(t *testing.T) {
	for name, c := range map[string]struct{ ipam, space string }{
		"plain":               {givenSubnet, "weft-local"},
		"dhcp":                {`"Options":{"dhcp":"eth0"},` + givenSubnet, "dhcp=eth0"},
		"dhcp without subnet": {`"Options":{"dhcp":"eth0"},"Config":[{"Subnet":"0.0.0.0/0"}]`, "dhcp=eth0"},
		"space":               {`"Options":{"space":"lab"},` + givenSubnet, "space=lab"},
		"any subnet":          {`"Config":[{"Subnet":"0.0.0.0/24"}]`, "weft-local"},
	} {
		for _, driver := range []string{"weft", "macvlan"} {
			f := &fake{has: map[string]bool{"n1": true, "pool": true}}
			res, err := f.restorer().Network(t.Context(), networkWithContainer(t, driver, c.ipam))
			want := `RequestAddress {"PoolID":"` + c.space + `,10.0.0.0/24","Address":"10.0.0.9"`
			if err != nil || res.Running != 1 || f.count(want) != 1 {
				t.Errorf("%s, driver %s: %+v, %v, calls %q", name, driver, res, err, f.lines)
			}
		}
	}
}

func TestRepeatedRestoreFailsIfPoolIsUnknown(t *testing.T) {
	f := &fake{has: map[string]bool{"n1": true}, refuse: "PoolID"}
	res, err := f.restorer().Network(t.Context(), networkWithContainer(t, "weft", givenSubnet))
	if err == nil || res.Running != 0 {
		t.Errorf("%+v, %v, calls %q", res, err, f.lines)
	}
}

// The IPAM refuses a second request for an address, unless it has freed the address since.
func TestRepeatedRestoreRequestsAddressAgainOnlyIfFreed(t *testing.T) {
	for assigned, want := range map[bool]int{true: 1, false: 2} {
		f := &fake{has: map[string]bool{"n1": true}, refuse: "Adopt"}
		r, n := f.restorer(), networkWithContainer(t, "weft", givenSubnet)
		if res, err := r.Network(t.Context(), n); err != nil || len(res.Failed) != 1 {
			t.Fatalf("first attempt: %+v, %v", res, err)
		}
		f.refuse, f.has["10.0.0.9"] = "", assigned
		res, err := r.Network(t.Context(), n)
		if err != nil || res.Running != 1 || f.count("RequestAddress") != want {
			t.Errorf("still assigned %t: %+v, %v, calls %q", assigned, res, err, f.lines)
		}
	}
}

func TestFailedRestoreTellsIPAMOfRunningContainers(t *testing.T) {
	for _, driver := range []string{"weft", "macvlan"} {
		f := &fake{has: map[string]bool{}, refuse: "RequestAddress"}
		r, n := f.restorer(), networkWithContainer(t, driver, givenSubnet)
		_, err := r.Network(t.Context(), n)
		if want := []string{"RequestPool", "RequestAddress", "ReleasePool"}; err == nil || !slices.Equal(f.marked, want) {
			t.Errorf("driver %s: %v, marked calls %q, want %q", driver, err, f.marked, want)
		}
		f.refuse, f.has["pool"] = "", true // the IPAM has kept the pool, without its gateway
		if res, err := r.Network(t.Context(), n); err != nil || !res.Created || res.Running != 1 {
			t.Errorf("driver %s, second attempt: %+v, %v", driver, res, err)
		}
	}
}
