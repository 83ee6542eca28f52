package main

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/cmd/weft/internal/report/health"
	"github.com/weftnet/weft/internal/store/etcdtest"
	"github.com/weftnet/weft/internal/testutil/netnstest"
	"github.com/weftnet/weft/internal/testutil/servetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// `weft network create --overlay` begins with a survey, and must not blame the host that does not answer.
func TestSurveyNamesMissingPassword(t *testing.T) {
	t.Parallel()
	ns := netnstest.New(t)
	ns.Exec("sh", "-ec", "ip link set lo up; ip link add lan0 type veth peer name lan1; ip addr add 192.0.2.1/24 dev lan0; "+
		"ip link set lan0 up; ip link set lan1 up")
	p := servetest.StartIn(t, ns, t.TempDir(), "PEERS=192.0.2.2", "UNDERLAY=lan0")
	p.AwaitServing(t)
	_, err := networkDriver{socket: p.AdminSocket()}.survey(t.Context(), 7)
	if !strings.Contains(fmt.Sprint(err), "PEERS needs SECRET") {
		t.Errorf("the survey's error: %v", err)
	}
}

// TestServeAppliesNonDefaultSettings runs two hosts with settings that differ from the defaults.
func TestServeAppliesNonDefaultSettings(t *testing.T) {
	t.Parallel()
	one, two := netnstest.New(t), netnstest.New(t)
	begin := func(ns *netnstest.NS, env ...string) *servetest.Plugin {
		return servetest.StartIn(t, ns, t.TempDir(), append(env, "GOSSIP_PORT=7999", "UNDERLAY=lan0")...)
	}
	one.Exec("sh", "-ec", fmt.Sprintf("ip link set lo up; ip link add lan0 type veth peer name lan0 netns /proc/%d/fd/%d", os.Getpid(), two.Fd()))
	for i, ns := range []*netnstest.NS{one, two} {
		ns.Exec("sh", "-ec", fmt.Sprintf("ip addr add 192.0.2.%d/24 dev lan0; ip link set lan0 up; "+
			"ip route add default via 192.0.2.9; echo 0 >/proc/sys/net/ipv4/ip_forward", i+1))
	}
	a := begin(one, "PEERS=192.0.2.2", "POOLS=10.77.0.0/16:26", "INSTANCE=lab", "FORWARD_GUARD=off", "SECRET=pass")
	b := begin(two, "PEERS=192.0.2.1", "SECRET=pass")
	swarm := begin(two, "SCOPE=global")
	if got := swarm.Must(t, "NetworkDriver.GetCapabilities", "")["Scope"]; got != "global" {
		t.Errorf("SCOPE=global: scope %v", got)
	}
	pool := fmt.Sprint(a.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local"}`)["Pool"])
	if !regexp.MustCompile(`^10\.77\.\d+\.\d+/26$`).MatchString(pool) {
		t.Errorf("POOLS=10.77.0.0/16:26: %s", pool)
	}
	for p, guard := range map[*servetest.Plugin]string{a: "[]", b: "[ipv4]"} {
		p.Must(t, "NetworkDriver.CreateNetwork", `{"NetworkID":"`+netID+`","Options":{"com.docker.network.generic":{}},`+
			`"IPv4Data":[{"Pool":"10.99.0.0/24","Gateway":"10.99.0.1/24"}]}`)
		p.Must(t, "NetworkDriver.CreateEndpoint", `{"NetworkID":"`+netID+`","EndpointID":"`+epID+`","Interface":{"Address":"10.99.0.2/24"},"Options":{}}`)
		if got := fmt.Sprint(statusOf(t, p).Guard); got != guard {
			t.Errorf("instance %s: guard %s, want %s", statusOf(t, p).Instance, got, guard)
		}
	}
	if got := statusOf(t, a).Instance; got != "lab" {
		t.Errorf("INSTANCE=lab: %s", got)
	}
	for p, what := range map[*servetest.Plugin]string{a: "one", b: "two"} {
		waittest.For(t, "host "+what+" hears the other at GOSSIP_PORT=7999", func() error {
			if c := statusOf(t, p).Cluster; len(c.Peers) != 1 || !c.Peers[0].Unreachable.IsZero() {
				return fmt.Errorf("peers %+v, warnings %+v", c.Peers, c.Warnings)
			}
			return nil
		})
	}
	for _, args := range []string{"-Hltn", "-Hlun"} {
		if out := one.Exec("ss", args); !strings.Contains(out, "192.0.2.1:7999 ") || strings.Contains(out, ":7947 ") || strings.Contains(out, ":7948 ") {
			t.Errorf("ss %s: %s", args, out)
		}
	}
	for _, p := range []*servetest.Plugin{a, b, swarm} {
		p.Stop(t)
	}
}

// If etcd requires certificates and a password, each STORE_… setting is needed, and all together are enough.
func TestSecuredEtcdNeedsEveryStoreSetting(t *testing.T) {
	t.Parallel()
	netnstest.NeedRoot(t)
	etcd := etcdtest.Start(t, etcdtest.Config{TLS: true})
	etcd.Protect("weft", "secret", "/weft/")
	good := map[string]string{
		"STORE": etcd.Endpoints, "STORE_CA": etcd.CA, "STORE_CERT": etcd.Cert, "STORE_KEY": etcd.Key, "STORE_USER": "weft", "STORE_PASSWORD": "secret",
	}
	host := strings.TrimPrefix(etcd.Endpoints, "etcds://")
	ask := func(t *testing.T, env map[string]string) (int, string) {
		t.Helper()
		ns := netnstest.New(t)
		servetest.Forward(t, ns, host, host)
		var list []string
		for name, value := range env {
			list = append(list, name+"="+value)
		}
		p := servetest.StartIn(t, ns, t.TempDir(), list...)
		status, m := p.Call(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local","Pool":"10.44.0.0/22","Options":{"space":"blue"}}`)
		p.Stop(t)
		return status, fmt.Sprint(m["PoolID"], m["Err"])
	}
	if status, said := ask(t, good); status != 200 || !strings.HasPrefix(said, "space=blue,10.44.0.0/22") {
		t.Fatalf("with all settings: %d %s", status, said)
	}
	other := etcdtest.NewAuthority(t)
	cert, key := other.Issue(t, []string{"127.0.0.1"})
	for name, c := range map[string]struct {
		bad  map[string]string
		want string
	}{
		"STORE": {
			map[string]string{"STORE": strings.Replace(etcd.Endpoints, "etcds", "etcd", 1), "STORE_CA": "", "STORE_CERT": "", "STORE_KEY": ""},
			"check that it runs there, and the TLS settings",
		},
		"STORE_CA":           {map[string]string{"STORE_CA": other.File}, "certificate signed by unknown authority"},
		"STORE_CERT and KEY": {map[string]string{"STORE_CERT": cert, "STORE_KEY": key}, "check that it runs there, and the TLS settings"},
		"STORE_KEY":          {map[string]string{"STORE_KEY": key}, `key "` + key + `": tls: private key does not match`},
		"STORE_USER":         {map[string]string{"STORE_USER": "somebody"}, "invalid user ID or password"},
		"STORE_PASSWORD":     {map[string]string{"STORE_PASSWORD": "wrong"}, "invalid user ID or password"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			env := maps.Clone(good)
			maps.Copy(env, c.bad)
			status, said := ask(t, env)
			if status != 500 || !strings.Contains(said, c.want) || strings.Contains(said, "secret") || strings.Contains(said, "wrong") {
				t.Errorf("%d %s\nwant %s", status, said, c.want)
			}
		})
	}
}

func TestWrongOptionalSettingsAreReportedWhileThePluginServes(t *testing.T) {
	t.Parallel()
	env := []string{"STORE_CA=/nowhere/ca.pem", "STORE_PASSWORD=sesame"}
	want := []string{`STORE="": STORE_… is set, but no store`}
	for _, name := range []string{"LOG_LEVEL", "LOG_FORMAT", "POOLS", "GRACE", "HISTORY", "FORWARD_GUARD", "DNS_DEFAULT_ROUTE", "METRICS"} {
		env = append(env, name+"=3x")
		want = append(want, name+`="3x": `)
	}
	p := servetest.Start(t, t.TempDir(), env...)
	p.Must(t, "IpamDriver.RequestPool", `{"AddressSpace":"weft-local"}`)
	var findings strings.Builder
	for _, f := range statusOf(t, p).Findings() {
		if f.Code == health.SettingWrong {
			findings.WriteString(f.String())
		}
	}
	code, status, errs := weft(t, "status", "--socket", p.AdminSocket())
	if code != 0 {
		t.Errorf("weft status: exit code %d, %s", code, errs)
	}
	p.Stop(t)
	log := strings.ReplaceAll(p.Log(), "'", `"`) // The plain log format replaces double quotes with single quotes.
	for where, text := range map[string]string{"findings": findings.String(), "status": status, "log": log} {
		for _, line := range want {
			if !strings.Contains(text, line) || strings.Contains(text, "sesame") {
				t.Errorf("%s: want %s and no password in\n%s", where, line, text)
			}
		}
	}
}
