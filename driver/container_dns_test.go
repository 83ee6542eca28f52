package driver

import (
	"context"
	"testing"

	"github.com/weftnet/weft/internal/listing"
)

func TestDNSNeedsSocket(t *testing.T) {
	r := newRig(t)
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"dns":"true"}`), "option dns", "engine.source")
	r.refused("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"names":"a.test=web"}`), "option names", "engine.source")
	r = newRigWith(t, func(c *Config) {
		c.Names = func(context.Context, string) ([]listing.Container, error) { return nil, nil }
	})
	r.must("CreateNetwork", createNetwork(net1, "10.1.0.0/24", `{"dns":"true"}`))
}
