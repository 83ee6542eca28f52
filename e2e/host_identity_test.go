//go:build e2e

package e2e

import (
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

var (
	raspberryPi = harness.Board{MAC: "dc:a6:32:00:00:01"}
	miniPC      = harness.Board{MAC: "3c:00:00:00:00:02", UUID: "4c4c4544-0042-3010-8052-b4c04f4d3432"}
)

// reservedAtRouter is outside the router's range, so only a reservation leads to it.
const reservedAtRouter = "198.51.100.53"

// homeServer is a host whose container pihole has a reservation at the router.
type homeServer struct {
	*harness.Engine
	router *harness.Dnsmasq
}

func newHomeServer(t *testing.T, board harness.Board) homeServer {
	t.Helper()
	s := homeServer{Engine: harness.NewEngineWith(t, nil, func(e *harness.Engine) { e.Board = &board })}
	s.router = s.LAN.DHCPHost(t)
	writeLauncher(t, filepath.Join(s.Home(), "weft"), []string{harness.Suite.Weft})
	s.InstallPlugin(t)
	return s
}

func (s homeServer) createLAN(t *testing.T, flags ...string) {
	t.Helper()
	flags = append(flags, "-o", "mode=macvlan", "-o", "parent="+s.LAN.Card, "--subnet", "198.51.100.0/24")
	s.LeaseNetwork(t, "lan", s.LAN.Card, flags...)
}

// deploy creates the network, with further flags, and runs pihole.
func (s homeServer) deploy(t *testing.T, flags ...string) {
	t.Helper()
	s.createLAN(t, flags...)
	s.Run(t, "pihole", "--network", "lan", "--restart", "always")
}

// reserve makes the router reserve an address for pihole's MAC address. prefix goes before that in dnsmasq's dhcp-host.
func (s homeServer) reserve(t *testing.T, prefix string) {
	t.Helper()
	mac := s.Must(t, "inspect", "-f", "{{.NetworkSettings.Networks.lan.MacAddress}}", "pihole")
	s.router.Stop()
	s.router.Args = append(s.router.Args, "--dhcp-host="+prefix+strings.TrimSpace(mac)+","+reservedAtRouter)
	s.router.Start(t)
	s.Must(t, "restart", "pihole")
	s.checkAddress(t, "pihole", reservedAtRouter)
}

func (s homeServer) checkAddress(t *testing.T, container, want string) {
	t.Helper()
	if got := s.Address(t, container, "lan"); got != want {
		t.Fatalf("%s has %s, want %s", container, got, want)
	}
}

// follow runs the command that a pattern finds in weft's output, with further arguments.
func (s homeServer) follow(t *testing.T, output, pattern, more string) string {
	t.Helper()
	command := regexp.MustCompile(pattern).FindString(output)
	if command == "" {
		t.Fatalf("no %q in:\n%s", pattern, output)
	}
	return runScript(t, s.Engine, command+more)
}

func TestNewDiskInSameBoardKeepsRouterReservation(t *testing.T) {
	t.Parallel()
	s := newHomeServer(t, raspberryPi)
	s.deploy(t)
	s.reserve(t, "")
	const hostID = `weft status --json | grep -o '"hostID": *"[^"]*'`
	before := runScript(t, s.Engine, hostID)

	s.ReplaceDisk(t)
	s.InstallPlugin(t)
	s.deploy(t)
	s.checkAddress(t, "pihole", reservedAtRouter)
	if runScript(t, s.Engine, hostID) == before {
		t.Errorf("the cluster's ID has returned without its records: %s", before)
	}
}

func TestDoctorTakesIdentityBackAfterDiskMoved(t *testing.T) {
	harness.OnlyNightly(t, "a disk that moves with its containers")
	t.Parallel()
	s := newHomeServer(t, raspberryPi)
	s.deploy(t)
	s.reserve(t, "")

	s.Board = &miniPC
	s.Boot(t)
	s.WaitPlugin(t)
	s.Must(t, "start", "pihole")
	if s.Address(t, "pihole", "lan") == reservedAtRouter {
		t.Fatal("a possible clone has the original's address")
	}
	report := runScript(t, s.Engine, "weft doctor || true")
	adopted := s.follow(t, report, `weft identity adopt \w+`, " --yes")
	s.follow(t, adopted, `docker restart .*`, "")
	s.checkAddress(t, "pihole", reservedAtRouter)
	if status := runScript(t, s.Engine, "weft status --json"); strings.Contains(status, "formerDUIDs") {
		t.Errorf("the warning stays: %s", status)
	}
}

// The new host's interface has another name. The user adopts the identity late, when containers already run.
func TestIdentityFileBringsRouterReservationToNewHost(t *testing.T) {
	harness.OnlyNightly(t, "a new host with only the identity of the old one")
	t.Parallel()
	const page, fixed = backupGuide, "198.51.100.170"
	named := harness.Suite.Version.Major >= 29 // Earlier engines send no names, so the file has only the DUID.
	s := newHomeServer(t, raspberryPi)
	s.deploy(t)
	s.reserve(t, "")
	runScript(t, s.Engine, harness.CodeBlock(t, page, "weft identity --json"))

	s.Board = &miniPC
	if named {
		s.LAN.Card = "enp1s0"
	}
	s.ReplaceDisk(t)
	s.InstallPlugin(t)
	s.deploy(t)
	interim := s.Address(t, "pihole", "lan")
	wanted := fixed
	if interim == fixed {
		wanted = "198.51.100.171"
	}
	s.Run(t, "db", "--network", "lan", "--ip", wanted)
	adopted := runScript(t, s.Engine, harness.CodeBlock(t, page, "adopt weft-identity.json"))
	runScript(t, s.Engine, "weft set --restart")
	s.follow(t, adopted, `docker restart .*`, "")
	s.checkAddress(t, "pihole", reservedAtRouter)
	s.checkAddress(t, "db", wanted)
	waittest.Until(t, "the replaced identity's lease is released", func() bool { return s.router.Leases(t)[interim] == "" })
}

// The old board returns with a new disk, and derives the identity that its successor has adopted.
func TestReusedBoardDoesNotDuplicateSuccessorsContainer(t *testing.T) {
	harness.OnlyNightly(t, "an old board beside its successor")
	if harness.Suite.Version.Major < 29 {
		t.Skip("earlier engines send no names of containers")
	}
	t.Parallel()
	old := newHomeServer(t, raspberryPi)
	id := strings.TrimSpace(runScript(t, old.Engine, "weft identity"))
	successor := homeServer{router: old.router,
		Engine: old.LAN.Host(t, "successor", []string{"198.51.100.3/24"}, nil, func(e *harness.Engine) { e.Board = &miniPC })}
	successor.InstallPlugin(t)
	if _, err := successor.Weft(t, "identity", "adopt", id, "--yes"); err != nil {
		t.Fatal(err)
	}
	successor.deploy(t)
	address := successor.Address(t, "pihole", "lan")

	old.ReplaceDisk(t)
	old.InstallPlugin(t)
	old.createLAN(t)
	old.Must(t, "create", "--name", "pihole", "--network", "lan", harness.Image)
	for range 2 {
		_, err := old.Docker("start", "pihole")
		if err == nil || !strings.Contains(err.Error(), "`weft cluster new-id` and `weft set --restart`") {
			t.Fatalf("a second pihole with the same MAC address: %v", err)
		}
	}
	runScript(t, old.Engine, "weft cluster new-id; weft set --restart; docker start pihole")
	old.router.Has(t, address, old.Address(t, "pihole", "lan"))
}

// dnsmasq's "id:" matches option 61 alone.
func TestClientIDMACMatchesReservationByClientIdentifier(t *testing.T) {
	t.Parallel()
	s := newHomeServer(t, miniPC)
	s.deploy(t, "--ipam-opt", "client_id=mac")
	s.reserve(t, "id:01:")
}

func TestHostsOnOneBoardHaveDistinctIdentities(t *testing.T) {
	harness.OnlyNightly(t, "the identities of hosts that share a board")
	t.Parallel()
	owners := map[string]string{}
	check := func(what string, e *harness.Engine) {
		t.Helper()
		e.WaitPlugin(t)
		id, err := e.Weft(t, "identity")
		if err != nil || owners[id] != "" {
			t.Errorf("%s has the identity %q of %q: %v", what, id, owners[id], err)
		}
		owners[id] = what
	}
	s := newHomeServer(t, miniPC)
	check("the first installation", s.Engine)
	runScript(t, s.Engine, "weft cluster new-id; weft set --restart")
	check("the host after new-id", s.Engine)
	check("another instance", s.Instance(t, "second", "INSTANCE=second"))
	check("another data root", newHomeServer(t, miniPC).Engine)
	for what, board := range map[string]*harness.Board{
		"a container with the card":   {MAC: miniPC.MAC, UUID: miniPC.UUID, Guest: true},
		"another board with the UUID": {MAC: raspberryPi.MAC, UUID: miniPC.UUID},
		"a container":                 nil,
		"another container":           nil,
	} {
		s.Board = board
		s.ReplaceDisk(t)
		s.InstallPlugin(t)
		check(what, s.Engine)
	}
}
