//go:build e2e

package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const moveServiceGuide = "../docs/guides/move-service.md"

// These are the fixed addresses of the containers "on-lan" and "on-green", which move along with the guide's service.
const (
	movingLANAddress     = "198.51.100.40"
	movingOverlayAddress = "10.63.0.200"
)

// TestMoveServiceGuideCommandsWork moves the guide's service to the second host, and back when that host dies. The
// clients are on the third host and on the LAN.
func TestMoveServiceGuideCommandsWork(t *testing.T) {
	t.Parallel()
	harness.OnlyNightly(t, "the guide to moving a service")
	if harness.Suite.Version.Major < 29 {
		t.Skip("the guide is written for Docker 29")
	}
	r := newMoveReader(t)
	one, two := r.host1.e, r.host2.e

	networks := r.next("--overlay")
	for _, m := range []groupMember{r.host1, r.host2, r.host3} {
		m.types(networks)
		m.types("sudo weft address static 198.51.100.30-49")
	}
	file := r.next("services:")
	r.host1.write(t, "compose.yaml", file)
	r.host2.write(t, "compose.yaml", file)
	r.host1.types(r.next("compose up"))
	r.fromOverlay, r.fromLAN = r.next("wget"), r.next("curl")
	r.wantNamesLeadTo(one)
	r.startsFixedAddresses(one)

	first := one.Inspect(t, "notes").NetworkSettings.Networks
	r.host1.types(toTestLAN(r.next("compose down")))
	r.host2.types(r.next("compose up"))
	r.wantNamesLeadTo(two)
	for network, before := range first {
		if now := two.PlaceOf(t, "notes", network); now.IPAddress == before.IPAddress || now.MacAddress == before.MacAddress {
			t.Errorf("on %s, the service had %+v and has %+v, although the guide says that both addresses change", network, before, now)
		}
	}
	row := strings.TrimPrefix(harness.CodeBlock(t, moveServiceGuide, "notes  host2"), "text\n")
	row = strings.ReplaceAll(row, "10.63.12.1", two.Address(t, "notes", "green"))
	r.wantText(stableWords(r.host3.types(r.next("cluster ps"))), stableWords(row))
	one.Must(t, "rm", "-f", "on-lan", "on-green")
	r.startsFixedAddresses(two)

	two.CutPower(t, r.replacesDeadHost)
	r.cleansUpReturnedHost()
	r.wantNoBlockLeft()
	wantNoWarningOfDoctor(t, one, two, r.host3.e)
	harness.Members{one, two, r.host3.e}.End(t)
}

type moveReader struct {
	*pageReader
	host1, host2, host3  groupMember
	fromOverlay, fromLAN string // the page's requests for the service
}

// newMoveReader returns a reader with a cluster of three hosts, whose router serves the names of its leases.
func newMoveReader(t *testing.T) *moveReader {
	t.Helper()
	all := harness.NewMembers(t, 3)
	router := all[0].LAN.DHCPHost(t)
	router.Stop()
	all[0].LAN.Client.Net(t, "ip", "address", "add", harness.NameServer+"/32", "dev", "lan0")
	router.Args = slices.DeleteFunc(router.Args, func(arg string) bool { return arg == "--port=0" })
	router.Args = append(router.Args, "--no-resolv", "--no-hosts", "--domain=lan", "--local=/lan/")
	router.Start(t)
	var members []groupMember
	for _, e := range all {
		e.Net(t, "ip", "route", "replace", "default", "via", harness.Client4)
		runScript(t, e, webAppImage+"\ntar -c . | docker import - busybox")
		e.Allow(" -I FORWARD ", 0, harness.HookMoves, "the engine inserts the rules of docker_gwbridge for the first container")
		members = append(members, groupMember{composeProjectOn(t, e, "notes"), t})
	}
	all.Join(t)
	for _, e := range all {
		for _, other := range all {
			if other != e {
				e.AwaitPeerState(t, other.Name, "reachable")
			}
		}
	}
	return &moveReader{
		pageReader: &pageReader{t: t, one: all[0], blocks: commandBlocks(t, moveServiceGuide)},
		host1:      members[0], host2: members[1], host3: members[2],
	}
}

// wantNamesLeadTo waits until both of the page's requests reach the service on a host.
func (r *moveReader) wantNamesLeadTo(e *harness.Engine) {
	t := r.t
	t.Helper()
	onGreen, onLAN := e.Address(t, "notes", "green"), e.Address(t, "notes", "lan")
	r.awaitsText("the overlay's name leads to "+e.Name, "("+onGreen+":80)", func() (string, error) {
		return r.host3.tries(strings.Replace(r.fromOverlay, "-qO-", "-O-", 1)) // Without -q, wget prints the address.
	})
	r.wantText(r.host3.types(r.fromOverlay), welcomePage)
	curl := append(strings.Fields(r.fromLAN), "-fsS", "--noproxy", "*", "--max-time", "5", "--write-out", "from %{remote_ip}.")
	r.awaitsText("the router's name leads to "+e.Name, "from "+onLAN+".", func() (string, error) {
		return harness.Output(e.LAN.Client.Inside(curl...))
	})
}

// awaitsText repeats a command until it succeeds and prints a text.
func (r *moveReader) awaitsText(what, want string, command func() (string, error)) {
	r.t.Helper()
	waittest.For(r.t, what, func() error {
		out, err := command()
		if err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		if !strings.Contains(out, want) {
			return fmt.Errorf("want %q in: %s", want, out)
		}
		return nil
	})
}

func runAtFixedAddress(e *harness.Engine, network, address string) error {
	_, err := e.Docker("run", "-d", "--restart", "unless-stopped", "--name", "on-"+network, "--network", network, "--ip", address, "nginx")
	return err
}

func (r *moveReader) startsFixedAddresses(e *harness.Engine) {
	r.t.Helper()
	for network, address := range map[string]string{"lan": movingLANAddress, "green": movingOverlayAddress} {
		if err := runAtFixedAddress(e, network, address); err != nil {
			r.t.Fatal(err)
		}
	}
	r.wantFixedAddressesAnswer()
}

func (r *moveReader) wantFixedAddressesAnswer() {
	r.t.Helper()
	r.wantPageOnLAN(movingLANAddress)
	r.awaitsText("the overlay's fixed address answers", welcomePage, func() (string, error) {
		return r.host3.tries(strings.Replace(r.fromOverlay, "http://notes", "http://"+movingOverlayAddress, 1))
	})
}

// replacesDeadHost starts everything on the first host while the second is off.
func (r *moveReader) replacesDeadHost() {
	t, one := r.t, r.host1.e
	r.host1.types(r.next("compose up"))
	one.AwaitPeerState(t, "host2", "unreachable")
	r.host3.e.AwaitPeerState(t, "host2", "unreachable")
	r.wantNamesLeadTo(one)

	err := runAtFixedAddress(one, "green", movingOverlayAddress)
	r.wantText(fmt.Sprint(err), "host host2 does not answer")
	one.Must(t, "rm", "on-green")
	forget := r.next("cluster forget")
	r.host1.types(forget)
	r.host3.types(forget)
	r.host1.types("sudo weft address takeover host2 --force")
	r.startsFixedAddresses(one)
}

// cleansUpReturnedHost checks what the second host has started again, removes it, and lets the host join.
func (r *moveReader) cleansUpReturnedHost() {
	t, two := r.t, r.host2.e
	two.WaitPlugin(t)
	for _, words := range []string{"on-lan", "on-green", "by host host1, host host3", "notes", "weft cluster join --again"} {
		r.awaitsText("doctor says "+words, words, func() (string, error) {
			out, err := r.host2.tries("sudo weft doctor || true")
			return strings.Join(strings.Fields(out), " "), err
		})
	}
	r.awaitsText("the service runs twice", "true", func() (string, error) {
		return two.Docker("inspect", "-f", "{{.State.Running}}", "notes")
	})
	for _, m := range []groupMember{r.host1, r.host3} {
		if out := m.types("sudo weft cluster ps; sudo weft status peers"); strings.Contains(out, "host2") {
			t.Errorf("%s knows the forgotten host:\n%s", m.e.Name, out)
		}
	}
	moved := "(" + r.host1.e.Address(t, "notes", "green") + ":80)"
	for range 4 {
		r.wantText(r.host3.types(strings.Replace(r.fromOverlay, "-qO-", "-O-", 1)), moved)
	}
	r.wantFixedAddressesAnswer()
	two.Must(t, "rm", "-f", "on-lan", "on-green")

	r.host2.types(toTestLAN(r.next("compose down")))
	r.wantText(r.host2.types(r.next("cluster join")), "Joined host1, host3.")
	r.host1.e.AwaitPeerState(t, "host2", "reachable")
	r.host3.e.AwaitPeerState(t, "host2", "reachable")
	r.host1.types(r.next("compose restart"))
	r.wantNamesLeadTo(r.host1.e)
}
