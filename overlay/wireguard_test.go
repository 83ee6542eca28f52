package overlay

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// A host that cannot encrypt, or would accept anyone's key, rejects an encrypted network and says why.
func TestAdmitRejectsEncryptionThatCannotWork(t *testing.T) {
	b := newFakeHost(t)
	b.c.c.WireGuardPort = 7957
	rec := testNetwork(42)
	rec.Options.Encrypted = record.EncryptWireGuard
	for _, c := range []struct {
		authentic, kernel error
		want              string
	}{
		{errors.New("set SECRET"), nil, "option encrypted: set SECRET"},
		{nil, errors.New("this kernel has no WireGuard devices"), "option encrypted: this kernel has no WireGuard devices"},
		{nil, nil, "<nil>"},
	} {
		b.c.c.Authentic, b.encryptErr = func(JoinConfig) error { return c.authentic }, c.kernel
		n := rec
		if err := b.c.Admit(t.Context(), &n); fmt.Sprint(err) != c.want {
			t.Errorf("%v, want %s", err, c.want)
		} else if err == nil && (n.Underlay != b.c.key.Public().Addr() || n.MTU != 1350) {
			t.Errorf("admitted with the address %s and MTU %d", n.Underlay, n.MTU)
		}
	}

	// One host encrypts and the other does not.
	b.c.transport, b.others = b, []cluster.Advertisement{otherHost("10.44.0.0/16")}
	n := rec
	if err := b.c.Admit(t.Context(), &n); err == nil || !strings.Contains(err.Error(), "host there has it with encryption, none, and here wireguard") {
		t.Errorf("a plain network on another host: %v", err)
	}
}

// The private key survives a restart, a cloned host gets its own key, and the key is never printed.
func TestWireGuardKeyPersistsAndIsNeverPrinted(t *testing.T) {
	b := newFakeHost(t)
	first := b.c.key.Public()
	b.start(JoinConfig{})
	if b.c.key.Public() != first {
		t.Error("the next process has another key")
	}
	if err := ForgetIdentity(t.Context(), b.persistent); err != nil {
		t.Fatal(err)
	}
	b.start(JoinConfig{})
	if b.c.key.Public() == first {
		t.Error("a copied host keeps the key")
	}
	secret := b.c.key.Bytes()
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d"} {
		text := fmt.Sprintf(verb, datapath.WireGuardConfig{Key: b.c.key})
		for _, part := range []string{hex.EncodeToString(secret[:4]), fmt.Sprintf("%d %d %d", secret[0], secret[1], secret[2])} {
			if strings.Contains(text, part) {
				t.Errorf("%s prints the private key: %s", verb, text)
			}
		}
	}
}

// The WireGuard device's peers are exactly the hosts that share an encrypted network, at their current addresses.
func TestWireGuardPeersAreHostsOfEncryptedNetworks(t *testing.T) {
	b := newFakeHost(t)
	b.c.c.WireGuardPort = 7957
	for vni, how := range map[uint32]record.Encryption{42: record.EncryptWireGuard, 43: record.EncryptWireGuard, 44: ""} {
		rec := testNetwork(vni)
		rec.Options.Encrypted = how
		if err := b.c.Admit(t.Context(), &rec); err != nil {
			t.Fatal(err)
		}
		b.c.Publish(rec, nil)
	}
	host := func(n int, version uint64, vni uint32) datapath.WireGuardPeer {
		t.Helper()
		key := datapath.Key{byte(n)}
		p := advertise(n, vni)
		p.Version, p.Port, p.Subnets, p.MTU = version, datapath.EncryptedPort, b.c.table.Own()[0].Subnets, 1350
		p.Encryption = cluster.EncryptionPeer{Key: key, Endpoint: wireGuardEndpoint(vtep(n + int(version)))}
		p.VTEP = key.Addr()
		b.c.table.Heard(p.Host, p.Name)
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		return datapath.WireGuardPeer{Key: key, Endpoint: p.Encryption.Endpoint}
	}
	host(1, 1, 42)
	one := host(1, 2, 43)
	two := host(2, 1, 43)
	host(3, 1, 44) // host 3 encrypts network 44, but this host does not
	if err := b.c.syncWireGuard(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	got := b.wireGuardConfigs[len(b.wireGuardConfigs)-1]
	diff := cmp.Diff([]datapath.WireGuardPeer{one, two}, got.Peers, cmp.Comparer(func(a, b datapath.WireGuardPeer) bool { return a == b }))
	if diff != "" || got.MTU != 1420 || got.Port != 7957 {
		t.Errorf("MTU %d, port %d, peers: want -, got +\n%s", got.MTU, got.Port, diff)
	}
	if v := b.c.table.View(44); len(v.VTEPs) > 0 || len(v.Conflicts) != 1 || !strings.Contains(v.Conflicts[0].Reason, "encryption, wireguard, and here none") {
		t.Errorf("a host that encrypts is taken into a plain network: %+v", v)
	}
}

// An advertisement that claims another member's address inside the tunnels is rejected.
func TestTunnelAddressMustMatchAdvertisedKey(t *testing.T) {
	b := newFakeHost(t)
	p := advertise(1, 42)
	p.Version, p.VTEP, p.Encryption = 1, datapath.Key{1}.Addr(), cluster.EncryptionPeer{Key: datapath.Key{2}, Endpoint: wireGuardEndpoint(vtep(1))}
	b.c.table.Heard(p.Host, p.Name)
	b.c.Publish(testNetwork(42), nil)
	if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err == nil || !strings.Contains(err.Error(), "does not belong to the key") {
		t.Errorf("%v", err)
	}
}

func wireGuardEndpoint(a netip.Addr) netip.AddrPort { return netip.AddrPortFrom(a, 7957) }

// newWireGuardHost returns a host with an encrypted network.
func newWireGuardHost(t *testing.T) (*fakeHost, record.Network) {
	t.Helper()
	b := newFakeHost(t)
	b.c.c.WireGuardPort = 7957
	rec := testNetwork(42)
	rec.Options.Encrypted = record.EncryptWireGuard
	if err := b.c.Admit(t.Context(), &rec); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(rec, nil)
	return b, rec
}

// A fault of the device is logged once, and disappears from the status when its cause is gone. The device is removed
// with the last encrypted network.
func TestWireGuardFailureIsReportedUntilFixed(t *testing.T) {
	b, rec := newWireGuardHost(t)
	b.encryptErr = errors.New("no buffer space")
	for range 2 {
		b.c.syncEncryption(t.Context())
	}
	lines := 0
	for _, e := range b.log.AllEntries() {
		if strings.Contains(e.Message, "cannot reach other hosts") {
			lines++
		}
	}
	if list := b.c.Status().Warnings; lines != 1 || len(list) != 1 || !strings.Contains(list[0].Reason, "no buffer space") {
		t.Errorf("%d lines, warnings %+v", lines, list)
	}
	b.encryptErr = nil
	b.c.syncEncryption(t.Context())
	if list := b.c.Status().Warnings; len(list) > 0 {
		t.Errorf("warnings %+v", list)
	}
	b.c.Withdraw(rec)
	b.c.syncEncryption(t.Context())
	if last := b.wireGuardConfigs[len(b.wireGuardConfigs)-1]; last.Port != 0 {
		t.Errorf("a device without networks: %+v", last)
	}
}

// Keys that anyone could advertise are also rejected if the password is removed later.
func TestWireGuardPeersAreRemovedWithoutSecret(t *testing.T) {
	b, _ := newWireGuardHost(t)
	p := advertise(1, 42)
	p.Version, p.Port, p.Subnets, p.MTU = 1, datapath.EncryptedPort, b.c.table.Own()[0].Subnets, 1350
	p.VTEP, p.Encryption = datapath.Key{1}.Addr(), cluster.EncryptionPeer{Key: datapath.Key{1}, Endpoint: wireGuardEndpoint(vtep(1))}
	b.c.table.Heard(p.Host, p.Name)
	if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		authentic error
		peers     int
	}{{nil, 1}, {errors.New("set SECRET"), 0}, {nil, 1}} {
		b.c.c.Authentic = func(JoinConfig) error { return c.authentic }
		b.c.syncEncryption(t.Context())
		last := b.wireGuardConfigs[len(b.wireGuardConfigs)-1]
		if len(last.Peers) != c.peers || last.Port == 0 || (len(b.c.Status().Warnings) == 0) != (c.authentic == nil) {
			t.Errorf("%v: peers %v, warnings %+v", c.authentic, last.Peers, b.c.Status().Warnings)
		}
	}
}
