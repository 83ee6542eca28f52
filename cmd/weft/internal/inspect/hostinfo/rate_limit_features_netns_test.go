package hostinfo

import (
	"slices"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/testutil/netnstest"
)

// kernelWithout refuses one type of qdisc or filter, as Linux does without its module. The real kernel gets the others.
type kernelWithout struct {
	t    *testing.T
	kind string
}

func (k kernelWithout) QdiscAdd(q netlink.Qdisc) error {
	return k.add(q.Type(), func() error { return netlink.QdiscAdd(q) })
}

func (k kernelWithout) FilterAdd(f netlink.Filter) error {
	return k.add(f.Type(), func() error { return netlink.FilterAdd(f) })
}

func (k kernelWithout) add(kind string, send func() error) error {
	if kind == k.kind {
		return unix.ENOENT
	}
	if err := send(); err != nil && !unsupported(err) {
		k.t.Errorf("the probe for %s is invalid: %v", kind, err)
	}
	return nil
}

func TestMissingModulesOfRateLimitsAreNamed(t *testing.T) {
	for kind, want := range map[string][]Feature{
		"nothing": nil,
		"tbf":     {{"sch_tbf", "rate_in and rate_out"}},
		"clsact":  {{"sch_ingress", "rate_out"}},
		"u32":     {{"cls_u32 or act_mirred", "rate_out"}},
	} {
		t.Run(kind, func(t *testing.T) {
			const loopback = 1
			netnstest.Enter(t)
			if got := missingForRateLimits(kernelWithout{t, kind}, loopback); !slices.Equal(got, want) {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}
