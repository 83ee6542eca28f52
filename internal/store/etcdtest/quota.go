package etcdtest

import (
	"errors"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Fill rewrites one key until the old revisions exceed Config.Quota, and etcd has raised the alarm NOSPACE.
func (c *Cluster) Fill() {
	c.tb.Helper()
	value := strings.Repeat("x", 64<<10)
	waittest.Until(c.tb, "etcd raises the alarm NOSPACE", func() bool {
		for range 16 {
			if _, err := c.admin.Put(c.tb.Context(), "filler", value); errors.Is(err, rpctypes.ErrNoSpace) {
				break
			}
		}
		list, err := c.admin.AlarmList(c.tb.Context())
		return err == nil && len(list.Alarms) > 0
	})
}

// Free undoes Fill: it compacts and defragments etcd, and disarms the alarm.
func (c *Cluster) Free() {
	c.tb.Helper()
	c.Compact()
	for _, m := range c.members {
		if _, err := c.admin.Defragment(c.tb.Context(), m.url); err != nil {
			c.tb.Fatalf("defragment etcd %s: %v", m.name, err)
		}
	}
	if _, err := c.admin.AlarmDisarm(c.tb.Context(), &clientv3.AlarmMember{}); err != nil {
		c.tb.Fatalf("disarm the alarms of etcd: %v", err)
	}
}
