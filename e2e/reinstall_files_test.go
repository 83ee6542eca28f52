//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// TestDoctorRestoresHostTokenAndSocketAfterReinstall has a host with its own token, and a network on Open vSwitch. The
// commands of weft doctor must bring back what docker plugin rm deletes.
func TestDoctorRestoresHostTokenAndSocketAfterReinstall(t *testing.T) {
	t.Parallel()
	e := newEngine(t, nil)
	e.installPlugin(t)
	v := e.startOVS(t, "br0")
	v.admitPlugin(t)
	s := e.lan.addressServer(t)
	s.admit(t, e, ipam4)
	s.kill()
	line := "rack7 " + strings.TrimSpace(s.read(t, "ipam.token"))
	s.write(t, "hosts.txt", line)
	s.write(t, "plan.json", strings.Replace(labPlan, `"mtu"`, `"exclude": ["192.168.7.0/25"], "mtu"`, 1))
	s.command = strings.Replace(s.command, "--token-file ipam.token", "--host-tokens hosts.txt", 1)
	s.start(t)

	status, err := e.weft(t, "status", "--json")
	id := regexp.MustCompile(`"hostID": ?"(\w+)"`).FindStringSubmatch(status)
	if id == nil {
		t.Fatalf("no host ID: %s %v", status, err)
	}
	create := []string{"network", "create", "-d", ours, "-o", "bridge=ovs:br0", "--ipam-driver", ours,
		"--ipam-opt", "server=https://" + ipam4 + ":8443", "--ipam-opt", "server.network=lab", "--ipam-opt", "server.spare=0", "lab"}
	e.refuses(t, []string{"does not act for host ID " + id[1]}, create...)
	s.write(t, "hosts.txt", line+" "+id[1])
	e.must(t, create...)
	e.run(t, "before", "--network", "lab")
	if plan := s.read(t, "plan.json"); !strings.Contains(plan, "rack7") {
		t.Errorf("the plan does not name the host: %s", plan)
	}

	e.allow("no response from Open vSwitch", 1, 10, "its socket is deleted with the plugin")
	e.must(t, "plugin", "rm", "-f", pluginName)
	e.installPlugin(t)
	e.waitPlugin(t)
	// Doctor's advice must not depend on whether the machine has the relay's unit.
	if _, err := output(e.inside("sh", "-c", "[ ! -d /etc/systemd/system ] || mount -t tmpfs none /etc/systemd/system")); err != nil {
		t.Fatal(err)
	}
	const missing = "is missing from weft's state directory"
	weft := func(command string) string {
		out, err := output(e.inside("env", "DOCKER_HOST=unix://"+e.socket(), suite.weft, command))
		t.Logf("weft %s: %v\n%s", command, err, out)
		return out
	}
	if n := strings.Count(weft("logs"), missing); n != 3 {
		t.Errorf("the log names %d files, want token, certificate and socket", n)
	}
	remedies := regexp.MustCompile(missing+`.*\n.*\n  do: (.*)`).FindAllStringSubmatch(weft("doctor"), -1)
	if len(remedies) != 3 {
		t.Fatalf("doctor has %d commands, want those for token, certificate and socket", len(remedies))
	}
	for _, remedy := range remedies {
		v.shell(t, fmt.Sprintf("cd %s; %s", s.dir, remedy[1]))
	}
	v.awaitSocket(t)
	e.run(t, "after", "--network", "lab")
	e.dials(t, "after", "192.168.7.128", "before") // the first address that is not excluded
	if strings.Contains(weft("doctor"), missing) {
		t.Error("doctor still reports a missing file")
	}
	e.checkIdle(t)
	e.removeAll(t)
	s.unused(t)
}
