package leases

import (
	"fmt"
	"strings"
)

// byName is the prefix of the key of a client whose container's name is known. Other keys are numbers.
const byName = "name "

// NameKey returns the key of the client of a container.
func NameKey(name string) string { return byName + name }

// NameOf returns the container's name in a key, or "" if the key is a number.
func NameOf(key string) string {
	name, ok := strings.CutPrefix(key, byName)
	if !ok {
		return ""
	}
	return name
}

// InUse reports whether the client with a key has a lease, or is requesting one.
func (t *Table) InUse(key string) bool { return t.clients[key] }

// MarkActive marks the DHCP client with a key as active: it is requesting a lease.
func (t *Table) MarkActive(key string) { t.clients[key] = true }

// MarkInactive notes that the client with a key is no longer requesting a lease. The key stays in use if the client has
// a lease.
func (t *Table) MarkInactive(key string) {
	for _, l := range t.leases {
		if l.Key == key {
			return
		}
	}
	delete(t.clients, key)
}

// Number returns the lowest number that is not a client's key. In a recreated pool, the first client without a name
// gets the key 1 again, so that a server with a record of its clients recognizes it.
func (t *Table) Number() string { return LowestNumber(t.InUse) }

// LowestNumber is like [Table.Number], but skips the keys for which unavailable returns true.
func LowestNumber(unavailable func(key string) bool) string {
	for n := 1; ; n++ {
		if key := fmt.Sprint(n); !unavailable(key) {
			return key
		}
	}
}
