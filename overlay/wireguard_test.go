package overlay

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

// TestAdmitEncrypted: a host that cannot encrypt, or would accept anyone's key, rejects the network and says why.
func TestAdmitEncrypted(t *testing.T) {
	b := newBench(t)
	b.c.c.CipherPort = 7957
	rec := blue(42)
	rec.Options.Encrypted = record.EncryptWireGuard
	for _, c := range []struct {
		authentic, kernel error
		want              string
	}{
		{errors.New("set SECRET"), nil, "option encrypted: set SECRET"},
		{nil, errors.New("this kernel has no WireGuard devices"), "option encrypted: this kernel has no WireGuard devices"},
		{nil, nil, "<nil>"},
	} {
		b.c.c.Authentic, b.noCipher = func(JoinConfig) error { return c.authentic }, c.kernel
		n := rec
		if err := b.c.Admit(t.Context(), &n); fmt.Sprint(err) != c.want {
			t.Errorf("%v, want %s", err, c.want)
		} else if err == nil && (n.Underlay != b.c.key.Public().Addr() || n.MTU != 1350) {
			t.Errorf("admitted with the address %s and MTU %d", n.Underlay, n.MTU)
		}
	}

	// One host encrypts and the other does not.
	b.c.transport, b.others = b, []cluster.Advertisement{other("10.44.0.0/16")}
	n := rec
	if err := b.c.Admit(t.Context(), &n); err == nil || !strings.Contains(err.Error(), "host there has it with encryption, none, and here wireguard") {
		t.Errorf("a plain network on another host: %v", err)
	}
}

// TestOneKeyAHost: the key survives a restart, and a cloned host gets its own.
func TestOneKeyAHost(t *testing.T) {
	b := newBench(t)
	first := b.c.key.Public()
	b.start(JoinConfig{})
	if b.c.key.Public() != first {
		t.Error("the next process has another key")
	}
	if err := ForgetIdentity(t.Context(), b.kept); err != nil {
		t.Fatal(err)
	}
	b.start(JoinConfig{})
	if b.c.key.Public() == first {
		t.Error("a copied host keeps the key")
	}
	secret := b.c.key.Bytes()
	for _, verb := range []string{"%v", "%+v", "%#v", "%s", "%x", "%d"} {
		text := fmt.Sprintf(verb, datapath.Cipher{Key: b.c.key})
		for _, part := range []string{hex.EncodeToString(secret[:4]), fmt.Sprintf("%d %d %d", secret[0], secret[1], secret[2])} {
			if strings.Contains(text, part) {
				t.Errorf("%s prints the private key: %s", verb, text)
			}
		}
	}
}

// TestCipherPeers: the device's peers are exactly the hosts that share an encrypted network, at their current
// addresses.
func TestCipherPeers(t *testing.T) {
	b := newBench(t)
	b.c.c.CipherPort = 7957
	for vni, how := range map[uint32]record.Encryption{42: record.EncryptWireGuard, 43: record.EncryptWireGuard, 44: ""} {
		rec := blue(vni)
		rec.Options.Encrypted = how
		if err := b.c.Admit(t.Context(), &rec); err != nil {
			t.Fatal(err)
		}
		b.c.Publish(rec, nil)
	}
	host := func(n int, version uint64, vni uint32) datapath.CipherPeer {
		t.Helper()
		key := datapath.Key{byte(n)}
		p := advertise(n, vni)
		p.Version, p.Port, p.Subnets, p.MTU = version, datapath.EncryptedPort, b.c.table.Own()[0].Subnets, 1350
		p.Cipher = cluster.Cipher{Key: key, Endpoint: cipherAt(vtep(n + int(version)))}
		p.VTEP = key.Addr()
		b.c.table.Heard(p.Host, p.Name)
		if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err != nil {
			t.Fatal(err)
		}
		return datapath.CipherPeer{Key: key, Endpoint: p.Cipher.Endpoint}
	}
	host(1, 1, 42)
	one := host(1, 2, 43)
	two := host(2, 1, 43)
	host(3, 1, 44) // encrypted there, and plain here
	if err := b.c.syncWireGuard(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	got := b.ciphers[len(b.ciphers)-1]
	if diff := cmp.Diff([]datapath.CipherPeer{one, two}, got.Peers, cmp.Comparer(func(a, b datapath.CipherPeer) bool { return a == b })); diff != "" || got.MTU != 1420 || got.Port != 7957 {
		t.Errorf("MTU %d, port %d, peers: want -, got +\n%s", got.MTU, got.Port, diff)
	}
	if v := b.c.table.View(44); len(v.VTEPs) > 0 || len(v.Conflicts) != 1 || !strings.Contains(v.Conflicts[0].Reason, "encryption, wireguard, and here none") {
		t.Errorf("a host that encrypts is taken into a plain network: %+v", v)
	}
}

// TestStolenAddress: an advertisement that claims another member's address inside the tunnels is rejected.
func TestStolenAddress(t *testing.T) {
	b := newBench(t)
	p := advertise(1, 42)
	p.Version, p.VTEP, p.Cipher = 1, datapath.Key{1}.Addr(), cluster.Cipher{Key: datapath.Key{2}, Endpoint: cipherAt(vtep(1))}
	b.c.table.Heard(p.Host, p.Name)
	b.c.Publish(blue(42), nil)
	if _, err := b.c.table.Merge(cluster.Report{Advertisement: p}); err == nil || !strings.Contains(err.Error(), "does not belong to the key") {
		t.Errorf("%v", err)
	}
}

func cipherAt(a netip.Addr) netip.AddrPort { return netip.AddrPortFrom(a, 7957) }

// newEncrypted returns a host with an encrypted network.
func newEncrypted(t *testing.T) (*bench, record.Network) {
	t.Helper()
	b := newBench(t)
	b.c.c.CipherPort = 7957
	rec := blue(42)
	rec.Options.Encrypted = record.EncryptWireGuard
	if err := b.c.Admit(t.Context(), &rec); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(rec, nil)
	return b, rec
}

// TestKeepEncrypting: a fault of the device is logged once, and leaves the status when its cause is gone. Without
// encrypted networks, there is no device.
func TestKeepEncrypting(t *testing.T) {
	b, rec := newEncrypted(t)
	b.noCipher = errors.New("no buffer space")
	for range 2 {
		b.c.syncEncryption(t.Context())
	}
	lines := 0
	for _, e := range b.log.AllEntries() {
		if strings.Contains(e.Message, "cannot reach other hosts") {
			lines++
		}
	}
	if list := b.c.Status().Troubles; lines != 1 || len(list) != 1 || !strings.Contains(list[0].Reason, "no buffer space") {
		t.Errorf("%d lines, troubles %+v", lines, list)
	}
	b.noCipher = nil
	b.c.syncEncryption(t.Context())
	if list := b.c.Status().Troubles; len(list) > 0 {
		t.Errorf("troubles %+v", list)
	}
	b.c.Withdraw(rec)
	b.c.syncEncryption(t.Context())
	if last := b.ciphers[len(b.ciphers)-1]; last.Port != 0 {
		t.Errorf("a device without networks: %+v", last)
	}
}

// TestTunnelsOfBothKinds: working unencrypted tunnels do not hide that the encrypted ones fail.
func TestTunnelsOfBothKinds(t *testing.T) {
	plain, sealed := blue(1), blue(2)
	plain.VNI, plain.Port, sealed.VNI, sealed.Port, sealed.Options.Encrypted = 1, Port, 2, datapath.EncryptedPort, record.EncryptWireGuard
	plain.ID, sealed.ID = strings.Repeat("1", 64), strings.Repeat("2", 64)
	nets, now := map[uint32]record.Network{1: plain, 2: sealed}, time.Now()
	x, other := newTunnels("a", time.Second), newTunnels("b", time.Second)
	peer := func(id string) []cluster.Peer {
		return []cluster.Peer{{ID: id, Name: id, VTEP: vtep(1), Networks: []uint32{1, 2}, Cipher: &datapath.CipherState{Endpoint: cipherAt(vtep(1))}}}
	}
	links := x.update(peer("b"), nets, now)
	if len(links) != 2 {
		t.Fatalf("heartbeats through %v", links)
	}
	other.update(peer("a"), nets, now)
	x.heartbeat(links[0])
	other.handleHeartbeat(links[0], x.heartbeat(links[0]))
	x.handleHeartbeat(links[0], other.heartbeat(links[0]))
	x.hosts[tunnelKey{"b", ""}].heard, x.hosts[tunnelKey{"b", ""}].answered = now.Add(time.Minute), now.Add(time.Minute)
	if list := x.troubles(now.Add(time.Minute)); len(list) != 1 || !strings.Contains(list[0].Remedy, "UDP port 7957") {
		t.Errorf("troubles %+v", list)
	}
}

// TestSecretGone: keys that anyone could advertise are also rejected if the password is removed later.
func TestSecretGone(t *testing.T) {
	b, _ := newEncrypted(t)
	p := advertise(1, 42)
	p.Version, p.Port, p.Subnets, p.MTU = 1, datapath.EncryptedPort, b.c.table.Own()[0].Subnets, 1350
	p.VTEP, p.Cipher = datapath.Key{1}.Addr(), cluster.Cipher{Key: datapath.Key{1}, Endpoint: cipherAt(vtep(1))}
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
		if last := b.ciphers[len(b.ciphers)-1]; len(last.Peers) != c.peers || last.Port == 0 || (len(b.c.Status().Troubles) == 0) != (c.authentic == nil) {
			t.Errorf("%v: peers %v, troubles %+v", c.authentic, last.Peers, b.c.Status().Troubles)
		}
	}
}
