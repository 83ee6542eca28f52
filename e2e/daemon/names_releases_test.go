//go:build e2e

package daemon

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/miekg/dns"

	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// releaseWithSocketNames learns the names for DNS only from the engine's socket.
const releaseWithSocketNames = releasetest.SecondStable

func TestNamesWithoutSocketResolveBesideEarlierRelease(t *testing.T) {
	t.Parallel()
	before, now := releasetest.Build(t, releaseWithSocketNames), shippedProgram(t)
	x := newTwoReleases(t, before, func(*netnstest.NS) []string { return []string{"PEERS=192.0.2.1,192.0.2.2", "SECRET=old"} })
	earlier, current := x.hosts[0], x.hosts[1]
	if err := os.Remove(filepath.Join(current.dir, "engine.sock")); err != nil {
		t.Fatal(err)
	}
	current.sendsNames = true
	current.serve(now)
	app, db := earlier.settle("app", ""), current.settle("db", "")
	waittest.Until(t, "app and db find each other", func() bool { return app.finds(db) && db.finds(app) })

	current.serve(now)
	cache := current.settle("cache", "")
	waittest.Until(t, "names outlast the plugin's restart", func() bool { return app.finds(cache) && app.finds(db) })

	successor := current.settle("db", "") // as after docker rename db old
	waittest.Until(t, "the name leads only to its new container", func() bool { return app.finds(successor) })
	successor.leave()
	waittest.Until(t, "the name ends with its container", func() bool {
		answer := resolve(app.NS, "udp", "10.45.0.1:53", "db", dns.TypeA, window)
		return (answer == "none" || answer == "failed") && app.finds(cache)
	})

	current.serve(before)
	waittest.Until(t, "the earlier release reads a record with a name", func() bool { return cache.finds(app) })
}
