//go:build e2e

package e2e

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	backupGuide   = "../docs/guides/backup.md"
	backupArchive = "weft-backup.tgz"
	// replacementAddress is the new host's. Its card's MAC address follows from it, and so differs from the old one's.
	replacementAddress = "198.51.100.3"
	reservedInWeft     = "10.30.0.20"
	staticRange        = "198.51.100.40-198.51.100.49"
)

// backedUpContainer is a container that the user runs again after a restore.
type backedUpContainer struct {
	name, network string
	args          []string
}

var backedUpContainers = []backedUpContainer{
	{"pihole", "lan", nil},
	{"nas", "lan", []string{"--ip", "198.51.100.40"}},
	{"wiki", "apps", []string{harness.Image, "/probe", "serve", "tcp:80", "tcp:81"}},
}

func (c backedUpContainer) run(t *testing.T, e *harness.Engine, flags ...string) {
	t.Helper()
	e.Run(t, c.name, slices.Concat([]string{"--network", c.network}, flags, c.args)...)
}

type containerAddresses struct{ IP, MAC, Gateway string }

func backedUpAddresses(t *testing.T, e *harness.Engine) map[string]containerAddresses {
	t.Helper()
	all := map[string]containerAddresses{}
	for _, c := range backedUpContainers {
		endpoint := e.Inspect(t, c.name).NetworkSettings.Networks[c.network]
		all[c.name] = containerAddresses{endpoint.IPAddress, endpoint.MacAddress, endpoint.Gateway}
	}
	return all
}

// typeBackupBlock types a block of the guide, which must print nothing. The host has no systemd, so the harness stops
// and starts Docker.
func typeBackupBlock(t *testing.T, e *harness.Engine, block string) {
	t.Helper()
	root := ""
	for line := range strings.SplitSeq(strings.TrimSpace(block), "\n") {
		switch {
		case line == "systemctl stop docker.socket docker":
			e.Stop(t)
		case line == "systemctl start docker":
			e.Start(t)
			e.WaitPlugin(t)
		case strings.HasPrefix(line, "systemctl"):
			t.Fatalf("the test does not know %q", line)
		case strings.HasPrefix(line, "root="):
			root = runScript(t, e, line+"; declare -p root")
		default:
			for printed := range strings.Lines(runScript(t, e, root+line+" 2>&1")) {
				if e.Config["live-restore"] != true || !strings.Contains(printed, "socket ignored") {
					t.Errorf("%s prints %q", line, printed)
				}
			}
		}
	}
}

// hostBackup is a host that is off, with its archive and what it had.
type hostBackup struct {
	old       homeServer
	pinned    bool // The engine sends no names, so the addresses are pinned.
	settings  string
	addresses map[string]containerAddresses
}

// backUpHost sets up a host with all that only weft's records have, follows the guide, and switches the host off.
func backUpHost(t *testing.T, config map[string]any) hostBackup {
	t.Helper()
	e := harness.NewEngineWith(t, config, func(e *harness.Engine) { e.Board = &raspberryPi })
	b := hostBackup{old: homeServer{e, e.LAN.DHCPHost(t)}, pinned: harness.Suite.Version.Major < 29}
	writeLauncher(t, filepath.Join(e.Home(), "weft"), []string{harness.Suite.Weft})
	// The prepared plugin shares its files with other tests by hard links, so tar would see them change.
	e.Must(t, "plugin", "rm", e.Plugin)
	if b.pinned {
		e.InstallPlugin(t, "engine.source="+e.Socket()) // for the names under which ports are saved
	} else {
		e.InstallPlugin(t)
	}
	runScript(t, e, `weft network create lan --lan -o parent=lan0
		weft network create apps --subnet 10.30.0.0/24
		weft address static `+staticRange+`
		weft address reserve wiki `+reservedInWeft)
	for _, c := range backedUpContainers {
		if b.pinned && c.name == "wiki" {
			c.run(t, e, "--ip", reservedInWeft)
		} else {
			c.run(t, e)
		}
	}
	if b.pinned {
		runScript(t, e, "weft address pin pihole nas --yes")
	} else {
		b.old.reserve(t, "")
	}
	runScript(t, e, "weft publish wiki 8080:80; weft publish wiki 8081:81")
	e.Sees(t, e.LAN.Client, harness.Host4+":8081", "wiki")
	e.SetPolicy(t, "apps", "policy=closed\nallow any -> * tcp 80\n")
	b.settings = e.Settings(t)
	b.addresses = backedUpAddresses(t, e)

	runScript(t, e, "echo earlier >"+backupArchive+"; chmod 644 "+backupArchive)
	// To save time, the compression is light, and Docker stays off.
	writeLauncher(t, filepath.Join(e.Home(), "gzip"), []string{"gzip", "-1"})
	typeBackupBlock(t, e, strings.TrimSuffix(harness.CodeBlock(t, backupGuide, "-czf"), "systemctl start docker"))
	if got := runScript(t, e, fmt.Sprintf("stat -c %%a %s; cat %[1]s~", backupArchive)); got != "600\nearlier\n" {
		t.Errorf("the archive's mode, and the previous archive: %q", got)
	}
	e.Lose(t, "another host replaces it")
	return b
}

// restore follows the guide on another machine, which has another data root.
func (b hostBackup) restore(t *testing.T, engine string) *harness.Engine {
	t.Helper()
	version, err := harness.ChooseVersion(engine)
	if err != nil {
		t.Fatal(err)
	}
	e := b.old.LAN.HostOf(t, version, "new", []string{replacementAddress + "/24"}, b.old.Config, func(e *harness.Engine) { e.Board = &miniPC })
	e.Must(t, "plugin", "rm", e.Plugin) // The engine's prepared data root has it.
	runScript(t, e, fmt.Sprintf("mv %s .; ln -s %s weft-plugin", filepath.Join(b.old.Home(), backupArchive), harness.Suite.Bundle))
	commandOutput(t, "ln", "-sf", e.Socket(), b.old.Socket()) // Real hosts have Docker's socket at the same path.
	e.Allow("restored: ", 1, 60, "the new host has no link and no table")
	e.Allow(" -I FORWARD ", 0, 2*harness.HookMoves, "the plugin starts first, and the engine puts its own rules before the plugin's")
	typeBackupBlock(t, e, harness.CodeBlock(t, backupGuide, "-xzf weft-backup"))
	report := runScript(t, e, harness.CodeBlock(t, backupGuide, "weft install"))

	duid := regexp.MustCompile(`\b0004[0-9a-f]{32}\b`)
	block := func(with string) string {
		return duid.ReplaceAllString(harness.CodeBlock(t, backupGuide, with), duid.FindString(report))
	}
	printed := report + runScript(t, e, block("--yes"))
	unwrap := strings.NewReplacer("\n", " ").Replace
	for _, with := range []string{"WARNING", "This host has the identity"} {
		if shown := strings.TrimPrefix(block(with), "text\n"); !strings.Contains(unwrap(printed), unwrap(shown)) {
			t.Errorf("the guide shows\n%s\nbut weft prints\n%s", shown, printed)
		}
	}
	return e
}

// checkReturned runs the containers in the opposite order, and compares the new host with the old one.
func (b hostBackup) checkReturned(t *testing.T, e *harness.Engine) {
	t.Helper()
	if got := e.Settings(t); got != b.settings {
		t.Errorf("the settings are %s, want %s", got, b.settings)
	}
	rows := []string{staticRange + " on " + e.LAN.Card + " is static", "wiki .* reserved"}
	if b.pinned {
		rows = append(rows, "pihole .* pinned", "nas .* pinned")
	}
	pools := runScript(t, e, "weft status pools")
	for _, row := range rows {
		if !regexp.MustCompile(row).MatchString(pools) {
			t.Errorf("no %q in:\n%s", row, pools)
		}
	}
	for _, c := range slices.Backward(backedUpContainers) {
		if b.pinned {
			c.run(t, e, "--ip", b.addresses[c.name].IP)
		} else {
			c.run(t, e)
		}
	}
	if diff := cmp.Diff(b.addresses, backedUpAddresses(t, e)); diff != "" {
		t.Errorf("addresses (-old +new):\n%s", diff)
	}
	b.old.router.Has(t, b.addresses["pihole"].IP)
	client := e.LAN.Client
	e.Sees(t, client, b.addresses["pihole"].IP+":80", "pihole")
	e.Sees(t, client, b.addresses["nas"].IP+":80", "nas")
	e.Sees(t, client, replacementAddress+":8080", "wiki")
	out, err := harness.Output(client.InNet(harness.Suite.Probe, "dial", "-timeout", "500ms", "tcp", replacementAddress+":8081"))
	if !strings.Contains(out, `"timeout"`) {
		t.Errorf("the port that the policy closes: %s %v", out, err)
	}
	if status := runScript(t, e, "weft status --json"); strings.Contains(status, "formerDUIDs") {
		t.Errorf("the warning stays: %s", status)
	}
	e.CheckAddresses(t)
	wantNoWarningOfDoctor(t, e)
	// Docker refuses this if a network has an endpoint of the old host.
	runScript(t, e, "docker rm -f $(docker ps -aq); docker network rm lan apps")
}

func TestBackupGuideRestoresHostOnAnotherMachine(t *testing.T) {
	t.Parallel()
	b := backUpHost(t, nil)
	e := b.restore(t, os.Getenv("ENGINE"))
	b.checkReturned(t, e)
}

// The containers run during the backup, so the archive has their endpoints.
func TestBackupGuideLeavesNoStaleEndpointsWithLiveRestore(t *testing.T) {
	harness.OnlyNightly(t, "a backup of running containers")
	t.Parallel()
	b := backUpHost(t, map[string]any{"live-restore": true})
	e := b.restore(t, os.Getenv("ENGINE"))
	b.checkReturned(t, e)
}

func TestBackupGuideRestoresOnDocker29(t *testing.T) {
	harness.OnlyNightly(t, "a restore on a later engine")
	t.Parallel()
	b := backUpHost(t, nil)
	e := b.restore(t, "29")
	b.checkReturned(t, e)
}

func TestBackupGuideHasRemediesForAnotherCardName(t *testing.T) {
	harness.OnlyNightly(t, "a restore with another name of the card")
	t.Parallel()
	b := backUpHost(t, nil)
	b.old.LAN.Card = "enp1s0"
	e := b.restore(t, os.Getenv("ENGINE"))
	const missing = "parent lan0 does not exist"
	e.Allow(missing, 0, 100, "a periodic repair may come while the card is missing")
	if report := runScript(t, e, "weft doctor || true"); !strings.Contains(report, missing) {
		t.Errorf("no %q in:\n%s", missing, report)
	}
	e.Refuses(t, []string{"lan0"}, "run", "-d", "--network", "lan", harness.Image)
	if b.pinned {
		e.LAN.Card = "lan0"
		e.Stop(t)
		e.Boot(t)
		e.WaitPlugin(t)
	} else {
		runScript(t, e, "docker network rm lan; weft network create lan --lan -o parent=enp1s0; weft address static "+staticRange)
		waittest.For(t, "the status has no error", func() error {
			_, err := e.Weft(t, "status")
			return err
		})
	}
	b.checkReturned(t, e)
}

// Both hosts boot systemd, which starts Docker for any client of its socket. The blocks run unchanged.
func TestBackupGuideWorksUnderSystemd(t *testing.T) {
	harness.OnlyNightly(t, "a backup and a restore under systemd")
	t.Parallel()
	typeBlock := func(h *harness.ManagedHost, with string) {
		t.Helper()
		const clientBeforeTar = `tar() { if docker ps &>/dev/null; then echo Docker runs; fi; command tar "$@"; }; exec 2>&1`
		wantScriptOutput(t, h, clientBeforeTar+harness.CodeBlock(t, backupGuide, with), "")
	}
	lan := harness.NewManagedLAN(t)
	old := lan.Boot(t, "old", harness.Networkd)
	old.Unpack(t, harness.Suite.Bundle)
	old.Must(t, "weft-plugin/weft install --docker-socket; weft network create lan --lan")
	old.Must(t, "docker run -d --name web --network lan nginx")
	if harness.Suite.Version.Major < 29 {
		old.Must(t, "weft address pin web --yes")
	}
	const inspect = "docker inspect -f '{{with .NetworkSettings.Networks.lan}}{{.IPAddress}} {{.MacAddress}}{{end}}' web"
	addresses := old.Must(t, inspect)
	typeBlock(old, "-czf")
	old.Must(t, "systemctl stop docker.socket docker; ip link set eth0 down")

	h := lan.Boot(t, "new", harness.Networkd)
	h.Unpack(t, harness.Suite.Bundle)
	commandOutput(t, "cp", filepath.Join(old.Home(), backupArchive), h.Home())
	typeBlock(h, "-xzf")
	h.Must(t, harness.CodeBlock(t, backupGuide, "weft install"))
	address, _, _ := strings.Cut(addresses, " ")
	h.Must(t, "docker run -d --name web --network lan --ip "+address+" nginx")
	wantScriptOutput(t, h, inspect, addresses)
	h.Eventually(t, "ping -c 1 -W 1 "+address)
}
