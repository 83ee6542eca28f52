package recordtable

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/store"
	"github.com/weftnet/weft/internal/testutil/compattest"
)

// memory is a store whose writes fail while err is set.
type memory struct {
	records map[string]store.Record
	err     error
}

func (m *memory) List(context.Context, string) ([]store.Record, error) {
	return slices.Collect(maps.Values(m.records)), nil
}

func (m *memory) Write(_ context.Context, b store.Batch) (uint64, error) {
	if m.err != nil {
		return 0, m.err
	}
	for _, r := range b.Set {
		m.records[r.Key] = r
	}
	for _, key := range b.Delete {
		delete(m.records, key)
	}
	return 1, nil
}

func TestFullTableDropsOldestRecordAndMatchesDisk(t *testing.T) {
	disk := &memory{records: map[string]store.Record{}}
	var now time.Time
	table := New[int](disk, "test/", func() time.Time { return now })
	for n := 1; n <= maxRecords+1; n++ {
		now = now.Add(time.Second)
		if err := table.Put(t.Context(), strconv.Itoa(n), n); err != nil {
			t.Fatal(err)
		}
	}
	disk.err = errors.New("disk full")
	if table.Put(t.Context(), "new", 1) == nil || table.DeleteFunc(t.Context(), func(string, int) bool { return true }) == nil {
		t.Error("a failed write is not reported")
	}
	loaded := New[int](disk, "test/", time.Now)
	if err := loaded.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	if all := loaded.All(); !maps.Equal(all, table.All()) || len(all) != maxRecords || all["1"] != 0 {
		t.Errorf("the disk has %d records and the table %d; the oldest is %d", len(all), len(table.All()), all["1"])
	}
}

func TestRecordStaysCompatible(t *testing.T) {
	compattest.Stored(t, "ipam/dhcp-static", record[[]string]{})
}
