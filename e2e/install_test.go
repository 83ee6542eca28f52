//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/releasetest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// installHost is a host without weft. It has a D-Bus address of its own.
type installHost struct{ *harness.Engine }

func newInstallHost(t *testing.T, config map[string]any) installHost {
	t.Helper()
	harness.NeedPlugin(t)
	h := installHost{harness.NewEngine(t, config)}
	h.Must(t, "plugin", "rm", harness.PluginName) // The engine's prepared data root has it.
	return h
}

func (h installHost) bus() string    { return filepath.Join(h.Dir, "bus") }
func (h installHost) busEnv() string { return "DBUS_SYSTEM_BUS_ADDRESS=unix:path=" + h.bus() }

// prints runs the bundle's command. Its output or its error must have the text, and no password.
func (h installHost) prints(t *testing.T, line, want string) {
	t.Helper()
	command := []string{"env", h.busEnv(), filepath.Join(harness.Suite.Bundle, "weft")}
	out, err := h.AsUser(slices.Concat(command, strings.Fields(line), []string{"--bin-dir", h.Home()})...)
	if strings.Contains(out, "hunter2") {
		t.Errorf("weft %s shows the password:\n%s", line, out)
	}
	if (err != nil) != strings.HasPrefix(want, "exit status") || !strings.Contains(fmt.Sprint(out, err), want) {
		t.Fatalf("weft %s: %v, want %q:\n%s", line, err, want, out)
	}
}

func (h installHost) wantNoWeft(t *testing.T) {
	t.Helper()
	files, _ := os.ReadDir(h.Home()) // The directory may not exist.
	if plugins := h.Must(t, "plugin", "ls", "-q"); plugins != "" || len(files) > 0 {
		t.Fatalf("the host has the plugins %q and the files %v", plugins, files)
	}
}

// wantManual compares the installed manual with the source, and checks that the installed command finds it.
func (h installHost) wantManual(t *testing.T) {
	t.Helper()
	manual := filepath.Join(h.Home(), "weft-manual")
	for _, dir := range []string{"docs", "examples"} {
		commandOutput(t, "diff", "-r", "--exclude=*.go", filepath.Join("..", dir), filepath.Join(manual, dir))
	}
	commandOutput(t, "grep", "WEFT-STATUS", filepath.Join(manual, "share/man/man8/weft-status.8"))
	if out, err := runInstalled(h.Engine, "help"); !strings.Contains(out, manual) {
		t.Errorf("the help does not name %s: %v\n%s", manual, err, out)
	}
	out, err := runInstalled(h.Engine, "network", "create", "typo", "-o", "polcy=closed")
	if page := filepath.Join(manual, "docs/options.md"); !strings.Contains(fmt.Sprint(err), page) {
		t.Errorf("the error does not name %s: %v\n%s", page, err, out)
	}
}

// wantUninstallRespectsLock holds the lock that weft set and weft upgrade take in all releases.
func (h installHost) wantUninstallRespectsLock(t *testing.T) {
	t.Helper()
	dir, err := os.Open(h.File(h.Data(), "plugins", h.PluginID(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = dir.Close() }()
	if err := syscall.Flock(int(dir.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Flock(int(dir.Fd()), syscall.LOCK_UN) }() // A child process may have a copy of dir.
	h.prints(t, "uninstall --all", "exit status 1: weft: plugin weft: another weft command is changing it")
	h.prints(t, "uninstall --all --dry-run", "+ docker plugin disable -f weft:latest\n+ docker plugin rm -f weft:latest")
	if out, err := runInstalled(h.Engine, "status"); err != nil {
		t.Errorf("after the refusal: %v\n%s", err, out)
	}
}

func (h installHost) startFirewalld(t *testing.T) {
	t.Helper()
	const config = `<busconfig><listen>unix:path=%s</listen><policy context="default">
<allow user="*"/><allow own="*"/><allow send_destination="*"/><allow receive_sender="*"/></policy></busconfig>`
	if err := os.WriteFile(h.bus()+".conf", fmt.Appendf(nil, config, h.bus()), 0o600); err != nil {
		t.Fatal(err)
	}
	start := func(args ...string) {
		c := h.InNet(args...)
		if err := c.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { harness.KillProcess(c) })
	}
	start("dbus-daemon", "--config-file="+h.bus()+".conf", "--nofork", "--nopidfile")
	waittest.For(t, "the bus starts", func() error {
		_, err := os.Stat(h.bus())
		return err
	})
	dir := filepath.Join(h.Dir, "firewalld")
	start("env", h.busEnv(), "firewalld", "--nofork", "--nopid", "--system-config", dir, "--log-file", dir+".log")
	waittest.For(t, "firewalld starts", func() error {
		_, err := harness.Output(h.InNet("env", h.busEnv(), "firewall-cmd", "--state"))
		return err
	})
}

func (h installHost) firewallCmd(t *testing.T, args ...string) string {
	t.Helper()
	return strings.TrimSpace(h.Net(t, append([]string{"env", h.busEnv(), "firewall-cmd"}, args...)...))
}

func TestInstallUndoesUpgradesAndUninstalls(t *testing.T) {
	t.Parallel()
	releasetest.ForEach(t, installOverRelease, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable)
}

func installOverRelease(t *testing.T, commit string) {
	t.Helper()
	earlier := releasetest.Bundle(t, commit)
	h := newInstallHost(t, nil)
	h.prints(t, "install --dry-run SECRET=hunter2-hunter2-hunter2", "+ docker plugin enable weft")
	h.prints(t, "install LOG_LEVEL=loud", "exit status 2")
	h.prints(t, "install engine.source=/missing.sock", "exit status 2")
	h.wantNoWeft(t)
	h.Serve(t, "tcp:9324")
	h.prints(t, "install METRICS=:9324", "exit status 1")
	h.wantNoWeft(t)

	h.Must(t, "plugin", "create", harness.PluginName, earlier)
	h.Must(t, "plugin", "set", harness.PluginName, "HISTORY=48h")
	h.Must(t, "plugin", "enable", harness.PluginName)
	h.WeftNetwork(t, "net1")
	h.Run(t, "web", "--network", "net1")
	h.prints(t, "install --docker-socket HOST_FIREWALL=true", "+ weft upgrade")
	for _, want := range []string{"HISTORY=48h", "HOST_FIREWALL=true", h.Socket()} {
		if got := h.Settings(t); !strings.Contains(got, want) {
			t.Errorf("the settings lack %s: %s", want, got)
		}
	}
	if out, err := runInstalled(h.Engine, "status", "endpoints"); !strings.Contains(out, "web") {
		t.Errorf("the endpoint is lost: %v\n%s", err, out)
	}
	h.prints(t, "install --docker-socket", "nothing is changed")
	h.wantManual(t)

	h.prints(t, "uninstall --all", "exit status 1: weft: plugin weft:latest: networks use it: net1; to move back")
	h.Must(t, "rm", "-f", "web")
	h.Must(t, "network", "rm", "net1")
	h.wantUninstallRespectsLock(t)
	h.prints(t, "uninstall --all", "+ docker plugin rm")
	h.wantNoWeft(t)
	h.prints(t, "uninstall --all", "is not installed")

	h.prints(t, "install", "install --docker-socket")
	h.prints(t, "install --plugin second INSTANCE=second", "Plugin second:latest runs")
	h.prints(t, "uninstall --all --plugin second", "stays, for plugin weft:latest")
	h.prints(t, "uninstall --all", "+ rm ")
	h.wantNoWeft(t)
}

func TestInstallAddsManPagesAndCompletion(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "man pages and completion through an installation, two upgrades and the removal")
	h := newInstallHost(t, nil)
	bin := filepath.Join(h.Home(), "bin")
	run := func(dir string, args ...string) string {
		out, err := h.AsUser(slices.Concat([]string{"env", h.busEnv(), filepath.Join(dir, "weft")}, args)...)
		if err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return out
	}
	wantFiles := func() {
		commandOutput(t, "diff", "-r", "--exclude=doc", filepath.Join(harness.Suite.Bundle, "share"), filepath.Join(h.Home(), "share"))
	}
	run(harness.Suite.Bundle, "install", "--bin-dir", bin)
	wantFiles()

	h.WeftNetwork(t, "net1")
	h.Run(t, "web", "--network", "net1")
	for command, want := range map[string]string{"ping": "web\n", "test": "net1\n"} {
		if out := run(bin, "__complete", command, ""); !strings.Contains(out, want) {
			t.Errorf("weft %s completes to %q, want %q", command, out, want)
		}
	}
	h.Must(t, "rm", "-f", "web")
	h.Must(t, "network", "rm", "net1")

	earlier := releasetest.Bundle(t, releasetest.SecondStable) // It has no man pages and no completion.
	run(bin, "upgrade", earlier)
	commandOutput(t, "diff", "-r", filepath.Join(earlier, "docs"), filepath.Join(h.Home(), "share/doc/weft/docs"))
	if links := commandOutput(t, "find", h.Home(), "-xtype", "l"); links != "" {
		t.Errorf("a bundle without man pages left dangling links:\n%s", links)
	}
	run(bin, "upgrade", harness.Suite.Bundle)
	wantFiles()

	run(bin, "uninstall", "--all", "--bin-dir", bin)
	if left := commandOutput(t, "find", h.Home(), "!", "-type", "d"); left != "" {
		t.Errorf("the uninstall left:\n%s", left)
	}
}

func TestCommandOfEarlierReleaseUpgradesWithThisBundle(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "an upgrade by the command of an earlier release")
	releasetest.ForEach(t, upgradeByEarlierCommand, releasetest.Last, releasetest.FourthStable, releasetest.ThirdStable)
}

func upgradeByEarlierCommand(t *testing.T, commit string) {
	t.Helper()
	earlier := filepath.Join(releasetest.Bundle(t, commit), "rootfs/weft")
	h := newInstallHost(t, nil)
	runScript(t, h.Engine, h.busEnv()+" "+earlier+" install")
	runScript(t, h.Engine, "weft upgrade "+harness.Suite.Bundle)
	h.wantManual(t)
}

// The engine leaves the firewall alone, so only firewalld can close the network.
func TestInstallOpensFirewalldOnlyOutwards(t *testing.T) {
	t.Parallel()
	h := newInstallHost(t, map[string]any{"iptables": false, "ip6tables": false})
	h.startFirewalld(t)
	h.firewallCmd(t, "--zone=trusted", "--add-interface=mine0")
	h.InstallPlugin(t)
	h.WeftNetwork(t, "shop", "--subnet", "10.77.0.0/24", "-o", "host_firewall=true", "-o", "com.docker.network.bridge.gateway_mode_ipv4=routed")
	h.Run(t, "web", "--network", "shop", "--ip", "10.77.0.2", "-p", "80")
	client := h.LAN.Station(t, "laptop", "198.51.100.77/24")
	client.Net(t, "ip", "route", "add", "10.77.0.0/24", "via", harness.Host4)
	client.Serve(t, "tcp:80")
	wantOpen := func(outwards, inwards bool) {
		t.Helper()
		waittest.For(t, fmt.Sprintf("open outwards: %v, inwards: %v", outwards, inwards), func() error {
			out, _ := h.Docker("exec", "web", "/probe", "dial", "tcp", "198.51.100.77:80") // The output has the error.
			in, _ := harness.Output(client.InNet(harness.Suite.Probe, "dial", "tcp", "10.77.0.2:80"))
			if strings.Contains(out, "laptop") != outwards || strings.Contains(in, "web") != inwards {
				return fmt.Errorf("outwards: %s, inwards: %s", out, in)
			}
			return nil
		})
	}
	wantOpen(false, false)
	h.prints(t, "install", "+ firewall-cmd --permanent --zone=trusted --add-interface=wfb+")
	wantOpen(true, false)
	h.prints(t, "install", "nothing is changed")
	h.firewallCmd(t, "--zone=trusted", "--add-source=198.51.100.77")
	wantOpen(true, true)

	h.Must(t, "rm", "-f", "web")
	h.Must(t, "network", "rm", "shop")
	h.prints(t, "uninstall --all", "+ firewall-cmd --permanent --zone=trusted --remove-interface=wfb+")
	if got := h.firewallCmd(t, "--zone=trusted", "--list-interfaces"); got != "mine0" {
		t.Errorf("the zone has the interfaces %q, want only the user's", got)
	}
}
