//go:build e2e

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/remedy"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// TestRouterDecidesAddresses has a router that reserves an address for a MAC address, and one that is replaced.
//
//tier:older-engines/reservation DHCP clients are numbered
func TestRouterDecidesAddresses(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	t.Run("reservation", func(t *testing.T) { routerReservation(t, e) })
	e.RemoveAll(t)
	t.Run("replacement", func(t *testing.T) { routerReplacement(t, e) })
	e.RemoveAll(t)
	e.CheckClean(t)
}

func routerReservation(t *testing.T, e *harness.Engine) {
	t.Helper()
	const address, mac = "198.51.100.150", "02:00:00:00:00:33"
	s := e.LAN.DHCPHost(t)
	s.Stop()
	s.Args = append(s.Args, "--dhcp-host="+mac+","+address)
	s.Start(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4)...)
	refusedAddress(t, e, "--ip", address, "refused by DHCP server")
	runLeased(t, e, s, "nas", "lan", "--ip", address, "--mac-address", mac, "--restart", "always")
	runs := func(after string) {
		t.Helper()
		const state = "{{.State.Running}} {{with .NetworkSettings.Networks.lan}}{{.IPAddress}} {{.MacAddress}}{{end}}{{.State.Error}}"
		e.WaitPlugin(t)
		waittest.For(t, "the container runs after "+after, func() error {
			got, leases := e.Must(t, "inspect", "-f", state, "nas"), s.Leases(t)
			if got != "true "+address+" "+mac || len(leases) != 1 || leases[address] != mac {
				return fmt.Errorf("%q, and the server has %v", got, leases)
			}
			return nil
		})
		e.Sees(t, e.LAN.Client, address+":80", "nas")
	}
	e.Must(t, "restart", "nas")
	runs("a restart")
	e.Stop(t)
	e.Boot(t)
	runs("a reboot")
	if harness.Nightly(t.Name() + ": power cuts, and a router that ignores unknown clients") {
		e.Boot(t)
		runs("a power cut")
		s.Stop()
		e.Boot(t)
		runs("a power cut of the router too")
		s.Args = append(s.Args, "--dhcp-ignore=tag:!known")
		s.Start(t)
		e.Must(t, "rm", "-f", "nas")
		runLeased(t, e, s, "renamed", "lan", "--ip", address, "--mac-address", mac)
	}
}

func routerReplacement(t *testing.T, e *harness.Engine) {
	t.Helper()
	old := e.LAN.DHCPHost(t)
	e.LeaseNetwork(t, "lan", "lan0", append(onMacvlan, "--subnet", lan4, "-o", "host_access=true")...)
	second := harness.LAN{Client: e.LAN.Station(t, "router", harness.Home4+"/24")}
	s := second.DHCPHome(t)
	runLeased(t, e, old, "running", "lan", "--network-alias", "db")
	if advice := awaitDHCPFinding(t, e, "dhcp-several"); advice["dhcp-other-subnet"] != "" {
		t.Errorf("a second server is taken for a new router: %v", advice)
	}

	old.Stop()
	refusal := harness.LastLine(e.TryRun("failed", "--network", "lan"))
	_, example, ok := strings.Cut(refusal, "create the network again, as in `weft ")
	if !ok || strings.Contains(refusal, "when the server is back") {
		t.Fatalf("with a new router: %q", refusal)
	}
	e.Net(t, "ip", "addr", "add", "192.168.178.2/24", "dev", "lan0")
	commands := remedy.Commands(awaitDHCPFinding(t, e, "dhcp-other-subnet")["dhcp-other-subnet"])[0]
	t.Logf("%s\n%s", refusal, commands)
	if _, err := e.AsUser("sh", "-c", commands); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"running", "failed"} {
		p := e.PlaceOf(t, name, "lan")
		if s.Leases(t)[p.IPAddress] != p.MacAddress || p.Gateway != harness.Home4 {
			t.Errorf("%s has %+v, and the router %v", name, p, s.Leases(t))
		}
		e.Sees(t, second.Client, p.IPAddress+":80", name)
		e.Sees(t, e.Machine, p.IPAddress+":80", name)
	}
	if aliases := e.Must(t, "inspect", "-f", "{{json .NetworkSettings.Networks.lan.Aliases}}", "running"); !strings.Contains(aliases, `"db"`) {
		t.Errorf("aliases: %s", aliases)
	}

	e.RemoveAll(t)
	example, _, _ = strings.Cut(example, "`")
	if _, err := e.AsUser("sh", "-c", harness.Suite.Weft+" "+example); err != nil {
		t.Fatal(err)
	}
	e.Run(t, "new", "--network", "NAME")
	if p := e.PlaceOf(t, "new", "NAME"); p.Gateway != harness.Home4 {
		t.Errorf("after weft %s: %+v", example, p)
	}
}

// awaitDHCPFinding returns the advice of weft doctor by code, once it has a code. On a busy machine, an offer may come
// after doctor has stopped listening.
func awaitDHCPFinding(t *testing.T, e *harness.Engine, code string) (advice map[string]string) {
	t.Helper()
	waittest.For(t, "doctor finds "+code, func() error {
		doctor := e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, "doctor", "--json", "--socket", e.State(t)+"/admin.sock")
		out, _ := doctor.Output() // The exit code reports the findings.
		var report struct{ Findings []struct{ Code, Do string } }
		if err := json.Unmarshal(out, &report); err != nil {
			return err
		}
		advice = map[string]string{}
		for _, f := range report.Findings {
			advice[f.Code] = f.Do
		}
		if advice[code] == "" {
			return errors.New(string(out))
		}
		return nil
	})
	return advice
}
