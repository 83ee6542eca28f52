//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestOverlaySharesAddressesThroughEtcd has three hosts that share their state through etcd, including addresses: each
// has the same network, without its own range.
func TestOverlaySharesAddressesThroughEtcd(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "three engines; in make test-all, see TestSharedPoolsStayConsistentAcrossKills")
	all := harness.NewMembers(t, 3)
	client := all[0].LAN.Client
	etcd := harness.EtcdOn(t, client)
	for _, e := range all {
		e.InstallPlugin(t, "STORE=etcd://"+harness.Client4+":2379", "UNDERLAY=lan0")
		e.Must(t, "network", "create", "-d", harness.Driver, "--ipam-driver", harness.Driver, "--ipam-opt", "space=blue", "-o", "mode=overlay", "-o", "vni="+harness.BlueVNI,
			"--subnet", harness.Blue4, "blue")
	}
	containers := []string{"alpha", "beta", "gamma"}
	var addrs []string
	for i, e := range all {
		e.Run(t, containers[i], "--network", "blue", "--hostname", e.Name)
		addrs = append(addrs, e.Addresses(t, containers[i], "blue")...)
	}
	slices.Sort(addrs)
	if len(slices.Compact(addrs)) != 3 {
		t.Fatalf("addresses of three containers: %v", addrs)
	}
	all.Reach(t, containers)
	has := all[0].Addresses(t, "alpha", "blue")[0]
	out, err := all[1].Docker("run", "--rm", "--network", "blue", "--ip", has, harness.Image)
	if err == nil || !strings.Contains(out+err.Error(), "is held by host host1") {
		t.Errorf("--ip %s, which a container on %s has: %v %s", has, all[0].Name, err, out)
	}
	var pools strings.Builder
	for _, e := range all {
		out, err := e.Weft(t, "status", "pools")
		if err != nil {
			t.Fatal(err)
		}
		pools.WriteString(out + "\n")
	}
	poolRow := regexp.MustCompile(`(?m)^10\.44\.0\.0/16 +blue `)
	if len(poolRow.FindAllString(pools.String(), -1)) != len(all) {
		t.Errorf("weft status pools:\n%s", pools.String())
	}

	harness.KillProcess(etcd)
	all.Reach(t, containers)
	start := time.Now()
	out, err = all[2].Docker("run", "-d", "--name", "late", "--network", "blue", harness.Image)
	if err == nil || !strings.Contains(out+err.Error(), "etcd at etcd://"+harness.Client4) {
		t.Errorf("a container while etcd is unreachable: %v %s", err, out)
	}
	t.Logf("a container while etcd is unreachable is refused after %v", time.Since(start))
	all[2].Must(t, "rm", "-f", "late")
	all[1].Must(t, "rm", "-f", "beta") // The address is released once etcd is back.
	harness.EtcdOn(t, client)
	waittest.For(t, "a container after etcd is back", func() error {
		out, err := all[1].Docker("run", "-d", "--name", "beta", "--hostname", all[1].Name, "--network", "blue", harness.Image)
		if err != nil {
			_, _ = all[1].Docker("rm", "-f", "beta")
			return fmt.Errorf("%w %s", err, out)
		}
		return nil
	})
	all.Reach(t, containers)
	for i, e := range slices.Backward(all) {
		e.Must(t, "rm", "-f", containers[i])
		e.Must(t, "network", "rm", "blue")
	}
	for _, e := range all {
		e.CheckClean(t)
	}
	harness.EtcdEmpty(t, client)
}
