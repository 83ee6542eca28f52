package etcd

import (
	"io"
	"testing"
	"time"

	"github.com/sirupsen/logrus"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/store"
)

// FuzzEtcdRecord feeds the transport arbitrary records, as other hosts might write them.
func FuzzEtcdRecord(f *testing.F) {
	f.Add(advertisementKeys+"5/b", []byte(`{"host":"b","vni":5,"version":9223372036854775807,"vtep":"192.0.2.2"}`))
	f.Add(aliveKeys+"b", []byte("name\x1b[2J"))
	f.Add(unreachableKeys+"b", []byte("2026-01-01T00:00:00Z"))
	f.Fuzz(func(t *testing.T, key string, value []byte) {
		table := cluster.NewTable("a", testGrace)
		table.Set(advertise(0, 5))
		log := logrus.New()
		log.SetOutput(io.Discard)
		e := New(Config{Table: table, Log: log})
		e.snapshot([]store.Record{{Key: key, Value: value, Rev: 1}})
		e.event(store.Event{Key: key, Rev: 2, Deleted: true})
		if got := table.Timestamp(); got > cluster.Latest(time.Now())+2 {
			t.Fatalf("timestamp %d", got)
		}
		for _, p := range table.Peers() {
			if cluster.Sanitize(p.Name) != p.Name || !cluster.IsID(p.ID) {
				t.Fatalf("host %q %q", p.ID, p.Name)
			}
		}
	})
}
