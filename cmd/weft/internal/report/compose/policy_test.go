package compose

import (
	"maps"
	"testing"

	"sigs.k8s.io/yaml"

	"github.com/weftnet/weft/driver/policy"
)

func TestPolicyOptionsAreValidYAMLWithEveryRule(t *testing.T) {
	p, err := policy.Parse("policy=closed\nallow 192.168.1.0/24 -> * tcp 80,81\nallow web -> db\ndeny * -> 10.9.0.0/16\n")
	if err != nil {
		t.Fatal(err)
	}
	var network struct {
		Options map[string]string `json:"driver_opts"`
	}
	if err := yaml.Unmarshal([]byte(PolicyOptions(p)), &network); err != nil {
		t.Fatal(err)
	}
	want := map[string]string{
		"policy": "closed",
		"allow":  "192.168.1.0/24 -> * tcp 80,81\nweb -> db\n",
		"deny":   "* -> 10.9.0.0/16\n",
	}
	if !maps.Equal(network.Options, want) {
		t.Errorf("got %q, want %q", network.Options, want)
	}
}
