//go:build e2e

package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestPluginKilledUnderLoadOnLANLeaksNothing kills the plugin's process while containers with host access and a port
// each start and stop on the LAN.
func TestPluginKilledUnderLoadOnLANLeaksNothing(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "kills under load; in make test-all, see TestPluginKilledUnderLoadLeaksNothing")
	w := newLANWorld(t)
	e := w.Engine
	e.WeftNetwork(t, "lan", lan4Args("-o", "mode=macvlan", "-o", "host_access=true")...)
	e.Allow("restored: macvlan wfs", 0, 2*9, "a kill may cut off the first endpoint, which creates the host sub-interface")
	running, _ := killUnderLoad(t, e, harness.Many(t, 100, 20, "100 starts and stops"), "--network", "lan", "-p", "80")
	seen := map[string]string{}
	for _, name := range running {
		addr := e.Address(t, name, "lan")
		if other := seen[addr]; other != "" {
			t.Errorf("%s and %s have the same address %s", name, other, addr)
		}
		seen[addr] = name
		e.Sees(t, e.LAN.Client, addr+":80", name)
		e.Sees(t, e.Machine, addr+":80", name)
		port, err := e.PublishedPort(t, addr, 80)
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		e.Sees(t, e.LAN.Client, fmt.Sprintf("%s:%d", harness.Host4, port), name)
	}
	e.RemoveAll(t)
	start := time.Now()
	e.CheckCleanAfterKill(t)
	harness.Note("plugin killed, LAN: clean %v after the last container", time.Since(start).Round(time.Second))
}

func TestManyContainersOnOneParentGetUniqueAddresses(t *testing.T) {
	t.Parallel()
	w := newLANWorld(t)
	e := w.Engine
	containers := harness.Many(t, 200, 16, "200 containers")
	e.LAN.Client.Net(t, "ip", "addr", "add", "10.220.0.254/24", "dev", "lan0")
	e.WeftNetwork(t, "lan", "-o", "mode=macvlan", "-o", "parent=lan0", "-o", "probe=false", "--subnet", "10.220.0.0/24", "--gateway", "10.220.0.254")
	start := time.Now()
	var names []string
	var wg sync.WaitGroup
	slots := make(chan struct{}, 4)
	for c := range containers {
		name := fmt.Sprintf("c%d", c)
		names = append(names, name)
		wg.Go(func() {
			slots <- struct{}{}
			defer func() { <-slots }()
			if err := e.TryRun(name, "--network", "lan"); err != nil {
				t.Errorf("start: %v", err)
			}
		})
	}
	wg.Wait()
	harness.Note("%d macvlan containers on one parent after %v", containers, time.Since(start).Round(100*time.Millisecond))
	var boxes []struct {
		Config          struct{ Hostname string }
		NetworkSettings struct {
			Networks map[string]struct{ IPAddress, MacAddress string }
		}
	}
	if err := json.Unmarshal([]byte(e.Must(t, append([]string{"inspect"}, names...)...)), &boxes); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{}
	for _, b := range boxes {
		for _, x := range b.NetworkSettings.Networks {
			if seen[x.IPAddress] || seen[x.MacAddress] {
				t.Errorf("%s or %s is there twice", x.IPAddress, x.MacAddress)
			}
			seen[x.IPAddress], seen[x.MacAddress] = true, true
			out, err := harness.Output(e.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "1500ms", "-wait", harness.Patience(), "tcp", x.IPAddress+":80"))
			if err != nil || !strings.Contains(out, fmt.Sprintf("%q", b.Config.Hostname)) {
				t.Errorf("%s of %s: %s %v", x.IPAddress, b.Config.Hostname, strings.TrimSpace(out), err)
			}
		}
	}
	if len(seen) != 2*containers {
		t.Errorf("%d addresses of both kinds, want %d", len(seen), 2*containers)
	}
	start = time.Now()
	e.RemoveAll(t)
	harness.Note("%d macvlan containers removed after %v", containers, time.Since(start).Round(100*time.Millisecond))
	e.CheckClean(t)
}
