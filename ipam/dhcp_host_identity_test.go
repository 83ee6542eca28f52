package ipam

import (
	"testing"

	"github.com/weftnet/weft/internal/dhcp"
)

func (h *testHost) savedIdentity() HostIdentity {
	h.tb.Helper()
	identity, err := h.HostIdentity(h.tb.Context())
	if err != nil {
		h.tb.Fatal(err)
	}
	return identity
}

func TestAdoptedIdentityGivesNoClientToTwoNames(t *testing.T) {
	for what, c := range map[string]struct{ inFile, onHost, heir string }{
		"renamed on the old host":  {"new", "old", "new"},
		"renamed after the backup": {"old", "new", "new"},
		"renamed twice":            {"new", "newer", "newer"},
	} {
		t.Run(what, func(t *testing.T) {
			hostWith := func(name string) *dhcpHost {
				l := newRenameHost(t, nil)
				l.stopContainers(firstLeased)
				if name != "old" {
					l.mustRename("old", name)
				}
				return l
			}
			l := hostWith(c.onHost)
			_, err := l.AdoptHostIdentity(t.Context(), hostWith(c.inFile).savedIdentity())
			must(t, err)
			l.restart()
			if clients := l.savedIdentity().Clients; len(clients) != 1 {
				t.Errorf("several names have the client: %v", clients)
			}
			l.startContainer(c.heir, firstLeased, firstLeased)
			l.wantOrigin(firstLeased, "old", "dhcp=lan0")
		})
	}
}

func TestAdoptionReportsFailedWriteAndCanBeRepeated(t *testing.T) {
	saved := newRenameHost(t, nil).savedIdentity()
	const writes = 2
	for at := range writes {
		l := newDHCPHost(t, nil)
		l.f.at = l.f.n + at
		if _, err := l.AdoptHostIdentity(t.Context(), saved); err == nil {
			t.Errorf("write %d failed without an error", at)
		}
		l.f.at = -1
		_, err := l.AdoptHostIdentity(t.Context(), saved)
		must(t, err)
		l.restart()
		if got := l.savedIdentity(); got.DUID != saved.DUID || len(got.Clients["old"]) != 1 {
			t.Errorf("write %d: the identity is %v, want %v", at, got, saved)
		}
	}
}

func TestAdoptionListsRunningContainerThatLosesItsClient(t *testing.T) {
	l := newRenameHost(t, nil)
	saved := l.savedIdentity()
	if outdated, err := l.AdoptHostIdentity(t.Context(), saved); err != nil || len(outdated) != 0 {
		t.Errorf("the host's own identity outdates %v: %v", outdated, err)
	}
	other := newRenameHost(t, nil)
	other.mustRename("old", "new")
	saved.Clients = other.savedIdentity().Clients
	if outdated, err := l.AdoptHostIdentity(t.Context(), saved); err != nil || len(outdated) != 1 {
		t.Errorf("%v are outdated, want %s: %v", outdated, firstLeased, err)
	}
}

// A disk image is prepared on one board, and used on another.
func TestDUIDIsDerivedOnceAtFirstUse(t *testing.T) {
	h := newTestHost(t)
	derive := func(board string) []byte { return dhcp.DeriveDUID(board, "local", "/var/lib/docker") }
	bootOn := func(board string) {
		h.more = func(c *testConfig) {
			c.DeriveDUID = func() []byte { return derive(board) }
		}
		h.restart()
	}
	bootOn("template")
	h.do("pool local 10.1.0.0/24")
	want := dhcp.FormatDUID(derive("first"))
	for _, board := range []string{"first", "first, with another card"} {
		bootOn(board)
		if got := h.savedIdentity().DUID; got != want {
			t.Errorf("%s: %s, want %s", board, got, want)
		}
	}
}

func TestChosenMACOutlivesAdoption(t *testing.T) {
	l, server := newPendingHost(t)
	l.runWithMAC(server, nasMAC, nil)
	for range 2 {
		_, err := l.AdoptHostIdentity(t.Context(), HostIdentity{DUID: "00048ca82121addec7d085e115a2779d68f1"})
		must(t, err)
	}
	l.startContainer("nas", "", firstLeased)
	if mac := l.macAt(firstLeased); mac != nasMAC || len(l.chosenMACs.All()) != 1 {
		t.Errorf("the name asks with %x; records: %v", mac, l.chosenMACs.All())
	}
}

func TestAdoptedNameGetsAddressOfReplacedLease(t *testing.T) {
	old := newDHCPHost(t, nil)
	old.runService("db", secondLeased, secondLeased)
	identity, err := old.HostIdentity(t.Context())
	must(t, err)

	l := newDHCPHost(t, nil)
	l.runService("trial", secondLeased, secondLeased)
	_, err = l.AdoptHostIdentity(t.Context(), identity)
	must(t, err)
	l.startContainer("db", "", secondLeased)
}
