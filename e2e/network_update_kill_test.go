//go:build e2e

package e2e

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
)

const (
	guardPolicy = "policy=closed\nallow any -> * tcp 80\n"
	// refusedByKernel passes the checks of the command and of the plugin, and so leads to a rollback.
	refusedByKernel = "-o com.docker.network.bridge.name=default"
)

// guardedNetwork creates a network that is open by its options, and closed by commands. Of the ports of db, the policy
// admits 8080, which is from weft publish, and not 8081.
func (h sharedHost) guardedNetwork(t *testing.T) {
	t.Helper()
	h.e.WeftNetwork(t, "shop", "-o", "antispoof=false")
	h.e.Run(t, "db", "--network", "shop", "--restart", "always", "-p", "8081:81", harness.Image, "/probe", "serve", "tcp:80", "tcp:81")
	h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8081", "db")
	h.e.SetPolicy(t, "shop", guardPolicy)
	h.weft(t, "network antispoof shop on")
	h.weft(t, "publish db 8080:80")
}

// checkGuarded starts db if that is possible, as a user or a restart policy might, and checks that it is protected.
func (h sharedHost) checkGuarded(t *testing.T) {
	t.Helper()
	_, startErr := h.e.Docker("start", "db")
	status, err := h.e.Status()
	if err != nil {
		t.Fatal(err)
	}
	for _, n := range status.Networks {
		if n.Options["policy"] != "closed" || n.Options["antispoof"] != "" {
			t.Fatalf("the network has the options %v", n.Options)
		}
	}
	t.Logf("the start of db: %v", startErr)
	h.wantClosed(t, harness.Host4+":8081")
}

func (h sharedHost) wantClosed(t *testing.T, port string) {
	t.Helper()
	out, err := harness.Output(h.e.LAN.Client.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", port))
	if err != nil || !strings.Contains(out, `"err"`) {
		t.Fatalf("the closed port: %s, %v", out, err)
	}
}

func (h sharedHost) checkGuardedAndUp(t *testing.T) {
	t.Helper()
	h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8080", "db")
	h.checkGuarded(t)
}

// reopenAsOffered types the commands with which a resumed update offers to open something again.
func (h sharedHost) reopenAsOffered(t *testing.T, out string) {
	t.Helper()
	for line := range strings.Lines(out) {
		if strings.Contains(line, "was closed already") {
			h.pasteCommands(t, line)
		}
	}
}

// killedAfter returns a host on which weft is killed when its call of docker with that number has ended.
func (h sharedHost) killedAfter(t *testing.T, call int) sharedHost {
	t.Helper()
	return h.atCalls(t, map[int]string{call: killWeft})
}

// atCalls returns a host that runs shell commands before weft's calls of docker with these numbers.
func (h sharedHost) atCalls(t *testing.T, commands map[int]string) sharedHost {
	t.Helper()
	h.path = filepath.Join(h.e.Dir, "counting")
	script := "#!/bin/sh\nPATH=${PATH#*:}\necho >>\"$0.calls\"\ncase $(wc -l <\"$0.calls\") in\n"
	for call, command := range commands {
		script += fmt.Sprintf("%d) %s\n;;\n", call, command)
	}
	script += "esac\nexec docker \"$@\"\n"
	const install = `mkdir -p "$0" && cd "$0" && rm -f docker.calls && printf %s "$1" >docker && chmod +x docker`
	if out, err := h.try("sh", "-c", install, h.path, script); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return h
}

func TestNetworkUpdateStaysClosedAfterKillAtEveryStep(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "two updates for each step")
	h := sharedHost{newComposeProject(t)}
	h.guardedNetwork(t)
	h.weft(t, "address reserve later "+h.e.Address(t, "db", "shop")+"0 02:00:00:00:00:77")
	for _, run := range []struct {
		flags, end string
		calls      int
	}{{"", "is updated", 5}, {refusedByKernel, "is as it was", 7}} {
		for call := 1; call <= run.calls; call++ {
			command := fmt.Sprintf("network update shop -y -o mtu=%d %s", 1400+call, run.flags)
			h.killedAfter(t, call).weft(t, command, "killed")
			h.checkGuarded(t)
			h.reopenAsOffered(t, h.weft(t, command, "did not finish", run.end))
			h.checkGuardedAndUp(t)
		}
		h.killedAfter(t, run.calls+1).weft(t, "network update shop -y -o mtu=1300 "+run.flags, run.end) // No step was left out.
	}
	h.weft(t, "status --json", "02:00:00:00:00:77")

	const afterRemoval, afterCreation = 2, 3
	h.killedAfter(t, afterCreation).weft(t, "network update shop -y -o mtu=1350", "killed")
	h.weft(t, "doctor", "weft network update shop -o mtu=1350")
	h.weft(t, "migrate --network shop --undo -y", "weft network update shop -o mtu=1350", "exit status 1")
	h.e.SetPolicy(t, "shop", guardPolicy+"deny 203.0.113.9 -> *\n")
	h.weft(t, "network update shop -y", "is updated")
	if options := h.docker(t, "network inspect -f {{.Options}} shop"); !strings.Contains(options, "203.0.113.9") {
		t.Errorf("the policy from after the kill is lost: %s", options)
	}

	const releaseWithoutUpdate = releasetest.SecondStable
	earlier := filepath.Join(h.e.Dir, "weft-1.1.0")
	if _, err := harness.Output(exec.Command("cp", releasetest.Build(t, releaseWithoutUpdate), earlier)); err != nil {
		t.Fatal(err)
	}

	h.docker(t, "network create proxy")
	h.e.Run(t, "web", "--network", "proxy", "-p", "8090:80")
	if out, err := h.killedAfter(t, afterRemoval).try(earlier, "migrate", "--network", "proxy", "--yes"); err == nil {
		t.Fatalf("not killed: %s", out)
	}
	h.weft(t, "migrate --network proxy --yes", "did not finish", "now uses weft")
	h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8090", "web")
}

func TestResumedNetworkUpdateRestoresOnlyWhatWasNotRemoved(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "several updates")
	e := harness.NewMembers(t, 1)[0]
	e.InstallPlugin(t, "SECRET="+harness.Secret, "UNDERLAY=lan0")
	h := sharedHost{composeProjectOn(t, e, "shop")}
	e.WaitPlugin(t)
	h.weft(t, "network create blue --overlay --subnet 10.44.0.0/24 -o dns=false")
	e.Run(t, "app", "--network", "blue")
	const hostAddress, reserved = "10.44.0.250", "10.44.0.77"
	h.weft(t, "expose blue "+hostAddress)
	h.weft(t, "address reserve later "+reserved)

	const beforeImport, afterImport = 3, 4
	h.killedAfter(t, beforeImport).weft(t, "network update blue -y -o rate_in=20mbit", "killed")
	out := h.weft(t, "network update blue -y", "is updated", "stays closed") // The user may have removed it meanwhile.
	if strings.Contains(h.weft(t, "status --json", reserved), hostAddress) {
		t.Error("the host's address has returned unasked")
	}
	h.reopenAsOffered(t, out)
	h.weft(t, "status --json", hostAddress)

	h.killedAfter(t, afterImport).weft(t, "network update blue -y -o rate_in=30mbit", "killed")
	h.weft(t, "expose blue --remove")
	h.weft(t, "address forget later")
	h.weft(t, "network update blue -y", "is updated")
	status := h.weft(t, "status --json")
	for _, address := range []string{hostAddress, reserved} {
		if strings.Contains(status, address) {
			t.Errorf("%s has returned", address)
		}
	}
}

func TestNetworkUpdateStaysClosedAfterPowerCutAtEveryStep(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "a boot for each step")
	for _, loss := range harness.Losses {
		t.Run("losing "+string(loss), func(t *testing.T) {
			t.Parallel()
			h := sharedHost{newCutProject(t).composeProject}
			h.guardedNetwork(t)
			h.checkGuardedAtEveryCut(t, loss, "-o mtu=1400", "<nil>")
			h.checkGuardedAtEveryCut(t, loss, refusedByKernel, "is as it was")
		})
	}
}

// checkGuardedAtEveryCut boots from a power cut after each step of an update, and repeats it, which must end as given.
func (h sharedHost) checkGuardedAtEveryCut(t *testing.T, loss harness.Loss, flags, end string) {
	t.Helper()
	args := "network update shop -y " + flags
	cuts := h.e.RecordPowerCuts(t, loss, "nsenter", "--mount=/proc/1/ns/mnt", "sh", "-c", harness.Suite.Weft+" "+args+" || true")
	if len(cuts) < 5 {
		t.Fatalf("only %d steps", len(cuts))
	}
	for _, cut := range cuts {
		t.Logf("power cut after %s", cut.After)
		h.e.BootFrom(t, cut)
		cut.Discard()
		h.e.WaitPlugin(t)
		h.checkGuarded(t)
		h.weft(t, args, end)
		h.checkGuarded(t)
		if harness.Suite.Version.Major >= 29 { // On earlier engines, any boot ends the port.
			h.e.Sees(t, h.e.LAN.Client, harness.Host4+":8080", "db")
		}
	}
}
