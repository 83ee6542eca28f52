//go:build e2e

package daemon

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/dhcp/dhcptest"
	"github.com/weftnet/weft/internal/testutil/waittest"
	"github.com/weftnet/weft/ipam/leases"
)

// TestUnwritableRecordsHeal makes the database immutable while a lease is renewed, a container stops and another starts.
func TestUnwritableRecordsHeal(t *testing.T) {
	t.Parallel()
	const finding = "its records cannot be written"
	l := newLAN(t)
	l.dir = harness.Ext4Dir(t) // ext4 applies the attribute to open files too
	database := filepath.Join(l.dir, "weft.db")
	l.config.Lease = 6 * time.Second
	dhcptest.Start(t, dhcptest.ISC, l.router, l.config)
	l.start()
	leased, _, _ := l.pool("", `"dhcp":"lan0"`)
	local, _, _ := l.pool("10.78.0.0/24", "")
	web := l.request(leased, "", "web")
	db := l.request(local, "", "db")
	doctor := func() string {
		_, out, _ := l.Weft(t, "doctor", "--json")
		return out
	}

	l.host.Exec("chattr", "+i", database)
	renewals := l.leases().Counts.Extended
	l.await("renewed twice", func(s leases.Status) bool { return s.Counts.Extended >= renewals+2 })
	l.contains("doctor", doctor(), finding)
	l.contains("a start with DHCP", l.request(leased, "", "mail"), "operation not permitted")
	l.contains("a start without DHCP", l.request(local, "", "cache"), "operation not permitted")
	l.Call(t, "IpamDriver.ReleaseAddress", fmt.Sprintf(`{"PoolID":%q,"Address":%q}`, local, first(db))) // Docker does not repeat it.

	l.host.Exec("chattr", "-i", database)
	waittest.Until(t, "the finding ends", func() bool { return !strings.Contains(doctor(), finding) })
	l.contains("a later start with DHCP", l.request(leased, "", "mail"), "/24")
	l.want("the stopped container's address", l.request(local, "", "db"), db)
	addresses := func() (list string) {
		for _, x := range l.leases().Leases {
			list += fmt.Sprintln(x.Name, x.Address, x.MAC)
		}
		for _, p := range statusOf(t, l.Plugin).Pools {
			list += fmt.Sprintln(p.Used)
		}
		return list
	}
	l.await("only the containers have leases", func(s leases.Status) bool { return len(s.Leases) == 2 })
	inMemory := addresses()
	l.contains("the running container's lease", inMemory, "web "+first(web).String())

	// A plugin that starts meanwhile waits for the file.
	l.host.Exec("chattr", "+i", database)
	l.restart()
	l.AwaitLog(t, "operation not permitted")
	l.host.Exec("chattr", "-i", database)
	waittest.Until(t, "the plugin has read its records", func() bool { return len(statusOf(t, l.Plugin).Pools) == 2 })
	l.want("the addresses on disk", addresses(), inMemory)
}
