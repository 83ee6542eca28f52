package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/cmd/weft/internal/report/hoststatus"
	"github.com/weftnet/weft/driver/status"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/testutil/terminaltest"
	"github.com/weftnet/weft/ipam/leases"
	"github.com/weftnet/weft/ipam/poolstatus"
)

// openTerminal returns the two ends of a pseudoterminal. The caller closes tty.
func openTerminal(t *testing.T, width int) (master, tty *os.File) {
	t.Helper()
	check := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	master, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	t.Cleanup(func() { _ = master.Close() })
	fd := int(master.Fd())
	check(unix.IoctlSetPointerInt(fd, unix.TIOCSPTLCK, 0))
	check(unix.IoctlSetWinsize(fd, unix.TIOCSWINSZ, &unix.Winsize{Col: uint16(width)}))
	number, err := unix.IoctlGetUint32(fd, unix.TIOCGPTN)
	check(err)
	tty, err = os.OpenFile(fmt.Sprint("/dev/pts/", number), os.O_RDWR|unix.O_NOCTTY, 0)
	check(err)
	return master, tty
}

// runOnTerminal runs a command with both outputs on a pseudoterminal.
func runOnTerminal(t *testing.T, p program, width int, args ...string) (code int, out string) {
	t.Helper()
	master, tty := openTerminal(t, width)
	screen := make(chan []byte, 1)
	go func() {
		text, _ := io.ReadAll(master) // Closing tty ends the read with EIO.
		screen <- text
	}()
	p.out, p.err = tty, tty
	code = run(t.Context(), args, p)
	if err := tty.Close(); err != nil {
		t.Fatal(err)
	}
	return code, strings.ReplaceAll(terminaltest.WithoutStatusLines(string(<-screen)), "\r\n", "\n")
}

// homeLab is a host with 25 containers on 6 networks, one of which is cut off.
type homeLab struct {
	hoststatus.Host
	ports []string // ports has the published ports, as a terminal shows them.
}

func newHomeLab() *homeLab {
	l := &homeLab{Host: hoststatus.Empty()}
	l.Version, l.Phase = "1.0", hoststatus.Serving
	l.addNetwork("lan", "192.168.178.100/24", "pihole homeassistant jellyfin unifi esphome")
	l.addNetwork("proxy", "172.16.176.1/24 2001:db8:1234:5678:9abc:def0:1234:5670/64", "traefik vaultwarden nextcloud-app-1")
	l.addNetwork("nextcloud_default", "172.16.177.1/24", "nextcloud-app-1 nextcloud-db-1 nextcloud-redis-1 nextcloud-cron-1")
	l.addNetwork("immich_default", "172.16.178.1/24", "immich-immich-server-1 immich-immich-machine-learning-1 immich-redis-1 immich-database-1")
	l.addNetwork("monitoring_default", "172.16.179.1/24 fd3c:91a2:77be:3::1/64", "monitoring-grafana-1 monitoring-prometheus-1 monitoring-loki-1")
	l.addNetwork("apps", "172.16.180.1/24", "mail gitea syncthing navidrome sonarr radarr coturn")
	for _, port := range []uint16{25, 143, 465, 587, 993, 4190} {
		l.publish("mail", "", port)
	}
	l.publish("traefik", "", 80)
	l.publish("traefik", "", 443)
	l.publish("syncthing", "", 22000)
	l.publish("immich-database-1", "127.0.0.1:", 5432)
	l.publish("traefik", "[2001:db8:1234:5678:9abc:def0:1234:1]:", 8443)
	l.Networks[0].Mode, l.Networks[0].Options = "macvlan", map[string]string{"parent": "eth0", "host_access": "true"}
	l.Networks[0].Warning = "parent eth0 is down"
	dhcp := &leases.Status{Link: "eth0"}
	for _, n := range l.Pools[0].Names {
		dhcp.Leases = append(dhcp.Leases, leases.LeaseStatus{Address: n.Address, Name: n.Name, MAC: n.MAC, Expires: at.Add(11 * time.Hour)})
	}
	dhcp.Leases[1].LastError, dhcp.Leases[1].Refused = "refused: the server has given the address to another client", true
	l.Pools[0].DHCP = dhcp
	l.Cluster.Peers = []cluster.Peer{{Name: "nas", VTEP: netip.MustParseAddr("192.168.178.3")}}
	return l
}

// addNetwork adds a network whose containers have the addresses after its gateways.
func (l *homeLab) addNetwork(name, gateways, containers string) {
	n := status.Network{ID: fmt.Sprintf("%012x", len(l.Networks)), Name: name, Mode: "bridge"}
	var endpoints []status.Endpoint
	for i, c := range strings.Fields(containers) {
		endpoints = append(endpoints, status.Endpoint{ID: fmt.Sprintf("e%011x", len(l.Endpoints)+i), Container: c, Network: n.ID, State: "up"})
	}
	for text := range strings.FieldsSeq(gateways) {
		gateway := netip.MustParsePrefix(text)
		a := gateway.Addr()
		n.Subnets = append(n.Subnets, status.Subnet{Pool: gateway.Masked(), Gateway: a.String()})
		pool := poolstatus.Pool{Space: "weft-local", Pool: gateway.Masked().String(), Gateway: a.String()}
		for i, e := range endpoints {
			a = a.Next()
			endpoints[i].Addrs = append(e.Addrs, netip.PrefixFrom(a, gateway.Bits()))
			pool.Names = append(pool.Names, poolstatus.Name{Name: e.Container, Address: a, MAC: "02:00:00:00:00:01", Held: true})
		}
		l.Pools = append(l.Pools, pool)
	}
	n.Endpoints = len(endpoints)
	l.Networks = append(l.Networks, n)
	l.Endpoints = append(l.Endpoints, endpoints...)
}

// publish publishes a port at "ADDRESS:", or at all addresses.
func (l *homeLab) publish(container, address string, port uint16) {
	e := &l.Endpoints[slices.IndexFunc(l.Endpoints, func(e status.Endpoint) bool { return e.Container == container })]
	hosts := []string{address}
	if address == "" {
		hosts = []string{"0.0.0.0:", "[::]:"}
	}
	for _, host := range hosts {
		e.Ports = append(e.Ports, status.Port{Proto: "tcp", Host: fmt.Sprint(host, port), Container: netip.AddrPortFrom(e.Addrs[0].Addr(), port)})
	}
	l.ports = append(l.ports, fmt.Sprintf("%s%d->%[2]d", address, port))
}

// serve starts the lab's engine and plugin.
func (l *homeLab) serve(t *testing.T) (p program, socketFlag string) {
	t.Helper()
	type object = map[string]any
	var networks, containers []object
	names := map[string]string{}
	for _, n := range l.Networks {
		networks = append(networks, object{"Id": n.ID, "Name": n.Name})
		names[n.ID] = n.Name
	}
	attachments := map[string]object{}
	for _, e := range l.Endpoints {
		name := e.Container
		if attachments[name] == nil {
			attachments[name] = object{}
			containers = append(containers, object{
				"Id": name, "Names": []string{"/" + name}, "Image": "example.org/" + name, "State": "running",
				"Status": "Up About an hour (healthy)", "NetworkSettings": object{"Networks": attachments[name]},
			})
		}
		attachments[name][names[e.Network]] = object{"NetworkID": e.Network, "EndpointID": e.ID, "IPAddress": e.Addrs[0].Addr()}
	}
	if len(containers) > 0 {
		containers[0]["Status"] = "Up 2 days (unhealthy)"
	}
	replies := object{"/version": object{"Version": "29.0.0"}, "/networks": networks, "/containers/json": containers}
	p = programWithEngine(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _ = json.NewEncoder(w).Encode(replies[r.URL.Path]) }))
	p.now = func() time.Time { return at }
	socket := filepath.Join(t.TempDir(), "s")
	serveStatus(t, socket, l.Host)
	return p, "--socket=" + socket
}

func TestPsAndStatusFitTerminal(t *testing.T) {
	lab := newHomeLab()
	p, socket := lab.serve(t)
	var containers []string // their names and addresses
	for _, e := range lab.Endpoints {
		containers = append(containers, e.Container)
		for _, a := range e.Addrs {
			containers = append(containers, a.Addr().String())
		}
	}
	for command, want := range map[string][]string{
		"ps":               slices.Concat(containers, lab.ports, []string{"unhealthy", "ERROR:"}),
		"status":           slices.Concat(containers, lab.ports, []string{"11h", "2001:db8:1234:5678::/64", "nas"}),
		"status endpoints": containers,
		"status pools":     containers,
		"status networks":  {"host_access=true", "2001:db8:1234:5678:9abc:def0:1234:5670"},
		"status peers":     {"192.168.178.3"},
	} {
		args := append(strings.Fields(command), socket)
		wantCode, _, _ := runProgram(t, p, args...)
		for _, width := range []int{80, 120} {
			t.Run(fmt.Sprint(command, " ", width), func(t *testing.T) {
				code, out := runOnTerminal(t, p, width, args...)
				t.Log("\n" + out)
				if code != wantCode {
					t.Errorf("exit %d, but %d in a pipe", code, wantCode)
				}
				for line := range strings.SplitSeq(out, "\n") {
					if utf8.RuneCountInString(line) > width {
						t.Errorf("too long: %s", line)
					}
				}
				words := strings.Fields(strings.ReplaceAll(out, ",", ""))
				for _, word := range want {
					if !slices.Contains(words, word) {
						t.Errorf("%s is missing or cut", word)
					}
				}
			})
		}
	}
}

func TestStatusOnTerminalBeginsWithProblems(t *testing.T) {
	p, socket := newHomeLab().serve(t)
	code, out := runOnTerminal(t, p, 80, "status", socket)
	problems, tables, _ := strings.Cut(out, "weft 1.0: serving\n")
	if code != 1 || !strings.HasPrefix(problems, "ERROR: ") || !strings.Contains(problems, "docker restart homeassistant") {
		t.Errorf("exit %d, want 1 and the problems first:\n%s", code, out)
	}
	if strings.Count(out, "parent eth0 is down") != 1 || !strings.HasSuffix(out, "see the errors above\n") {
		t.Errorf("want each error once, and a last line that refers to them:\n%s", out)
	}
	for heading, want := range map[string]int{"NETWORK": 6, "CONTAINER": 25, "PEER": 1} {
		_, table, _ := strings.Cut(tables, "\n"+heading+" ")
		table, _, _ = strings.Cut(table, "\n\n")
		rows := slices.DeleteFunc(strings.Split(table, "\n")[1:], func(line string) bool { return strings.HasPrefix(line, " ") })
		if len(rows) != want || !slices.IsSorted(rows) {
			t.Errorf("%s: want %d rows, sorted by name:\n%s", heading, want, table)
		}
	}
	if _, unsized := runOnTerminal(t, p, 0, "status", socket); unsized != out {
		t.Errorf("a terminal without a size does not get 80 columns:\n%s", unsized)
	}
}

func TestWideAndJSONIgnoreTerminal(t *testing.T) {
	p, socket := newHomeLab().serve(t)
	for command, piped := range map[string]string{
		"ps -o wide": "ps", "ps -o json": "ps --json", "status -o wide": "status -o wide", "status --json": "status --json",
	} {
		_, want, _ := runProgram(t, p, append(strings.Fields(piped), socket)...)
		_, got := runOnTerminal(t, p, 80, append(strings.Fields(command), socket)...)
		if !strings.Contains(want, "0.0.0.0") || !strings.HasPrefix(got, want) {
			t.Errorf("weft %s:\n%s\nwant:\n%s", command, got, want)
		}
	}
	if code, _, errs := runProgram(t, p, "ps", "-o", "long"); code != 2 || !strings.Contains(errs, "choose from wide, json") {
		t.Errorf("an unknown format: exit %d, %s", code, errs)
	}
}

func TestNarrowTerminalGetsNoControlCharacters(t *testing.T) {
	const escape = "\x1b[2J"
	odd := newHomeLab()
	odd.Networks[0].Name += escape
	odd.Endpoints[0].Container += escape
	odd.Cluster.Peers[0].Name += escape
	empty := &homeLab{Host: hoststatus.Empty()}
	empty.Phase = hoststatus.Serving
	for _, lab := range []*homeLab{odd, empty} {
		p, socket := lab.serve(t)
		for _, command := range []string{"ps", "status", "status " + strings.Join(hoststatus.Sections, " ")} {
			for _, width := range []int{1, 20, 80} {
				code, out := runOnTerminal(t, p, width, append(strings.Fields(command), socket)...)
				if code > 1 || out == "" || strings.Contains(out, escape) {
					t.Errorf("weft %s at %d columns: exit %d, %q", command, width, code, out)
				}
			}
		}
	}
}

// Under nsenter or chroot, the input can be a /dev/null that is not the file at that path.
func TestOtherCharacterDevicesAreNoTerminal(t *testing.T) {
	device, err := os.Open("/dev/zero")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = device.Close() }()
	if isTerminal(device) {
		t.Error("/dev/zero counts as a terminal")
	}
	if !isTerminal(terminalWithInput(t, "")) {
		t.Error("a pseudoterminal does not count as one")
	}
}
