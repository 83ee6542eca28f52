//go:build e2e

package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
)

// TestDoctorRestoresHostTokenAndSocketAfterReinstall has a host with its own token, and a network on Open vSwitch. The
// commands of weft doctor must bring back what docker plugin rm deletes.
func TestDoctorRestoresHostTokenAndSocketAfterReinstall(t *testing.T) {
	t.Parallel()
	e := harness.NewEngine(t, nil)
	e.InstallPlugin(t)
	v := e.StartOVS(t, "br0")
	v.AdmitPlugin(t)
	s := e.LAN.AddressServer(t)
	s.Admit(t, e, harness.IPAM4)
	s.Kill()
	line := "rack7 " + strings.TrimSpace(s.Read(t, "ipam.token"))
	s.Write(t, "hosts.txt", line)
	s.Write(t, "plan.json", strings.Replace(harness.LabPlan, `"mtu"`, `"exclude": ["192.168.7.0/25"], "mtu"`, 1))
	s.Command = strings.Replace(s.Command, "--token-file ipam.token", "--host-tokens hosts.txt", 1)
	s.Start(t)

	status, err := e.Weft(t, "status", "--json")
	id := regexp.MustCompile(`"hostID": ?"(\w+)"`).FindStringSubmatch(status)
	if id == nil {
		t.Fatalf("no host ID: %s %v", status, err)
	}
	create := []string{"network", "create", "-d", harness.Driver, "-o", "bridge=ovs:br0", "--ipam-driver", harness.Driver,
		"--ipam-opt", "server=https://" + harness.IPAM4 + ":8443", "--ipam-opt", "server.network=lab", "--ipam-opt", "server.spare=0", "lab"}
	e.Refuses(t, []string{"does not act for host ID " + id[1]}, create...)
	s.Write(t, "hosts.txt", line+" "+id[1])
	e.Must(t, create...)
	e.Run(t, "before", "--network", "lab")
	if plan := s.Read(t, "plan.json"); !strings.Contains(plan, "rack7") {
		t.Errorf("the plan does not name the host: %s", plan)
	}

	e.Allow("no response from Open vSwitch", 1, 10, "its socket is deleted with the plugin")
	e.Must(t, "plugin", "rm", "-f", harness.PluginName)
	e.InstallPlugin(t)
	e.WaitPlugin(t)
	// Doctor's advice must not depend on whether the machine has the relay's unit.
	if _, err := harness.Output(e.Inside("sh", "-c", "[ ! -d /etc/systemd/system ] || mount -t tmpfs none /etc/systemd/system")); err != nil {
		t.Fatal(err)
	}
	const missing = "is missing from weft's state directory"
	weft := func(command string) string {
		out, err := harness.Output(e.Inside("env", "DOCKER_HOST=unix://"+e.Socket(), harness.Suite.Weft, command))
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
		v.Shell(t, fmt.Sprintf("cd %s; %s", s.Dir, remedy[1]))
	}
	v.AwaitSocket(t)
	e.Run(t, "after", "--network", "lab")
	e.Dials(t, "after", "192.168.7.128", "before") // the first address that is not excluded
	if strings.Contains(weft("doctor"), missing) {
		t.Error("doctor still reports a missing file")
	}
	e.CheckIdle(t)
	e.RemoveAll(t)
	s.Unused(t)
}
