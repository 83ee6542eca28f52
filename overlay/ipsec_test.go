package overlay

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/overlay/ipsec"
)

// protected returns a host with a network that IPsec encrypts.
func protected(t *testing.T) (*bench, record.Network) {
	t.Helper()
	b := newBench(t)
	b.c.c.CipherPort = 7957
	rec := blue(42)
	rec.Options.Encrypted = record.EncryptIPsec
	if err := b.c.Admit(t.Context(), &rec); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(rec, nil)
	return b, rec
}

// member makes another host advertise the same network.
func (b *bench) member(n int, at netip.Addr, epoch datapath.Key) error {
	b.t.Helper()
	key, p := datapath.Key{byte(n), 9}, advertise(n, 42)
	p.Version, p.Port, p.Subnets, p.MTU = 1, datapath.EncryptedPort, b.c.table.Own()[0].Subnets, 1350
	p.VTEP, p.Cipher = key.Addr(), cluster.Cipher{Key: key, Endpoint: netip.AddrPortFrom(at, 0), Epoch: epoch}
	b.c.table.Heard(p.Host, p.Name)
	_, err := b.c.table.Merge(cluster.Report{Advertisement: p})
	return err
}

// TestAdmitIPsec: a host rejects the network if it cannot encrypt, or if other hosts use another kind of encryption.
func TestAdmitIPsec(t *testing.T) {
	b := newBench(t)
	b.c.c.CipherPort = 7957
	rec := blue(42)
	rec.Options.Encrypted = record.EncryptIPsec
	b.noCipher = errors.New("this kernel cannot encrypt")
	if err := b.c.Admit(t.Context(), new(rec)); err == nil || err.Error() != "option encrypted: this kernel cannot encrypt" {
		t.Errorf("%v", err)
	}
	b.noCipher = nil
	there := other("10.44.0.0/16")
	there.Port, there.MTU = datapath.EncryptedPort, 1350
	there.Cipher = cluster.Cipher{Key: datapath.Key{1}, Endpoint: cipherAt(vtep(1))}
	b.c.transport, b.others = b, []cluster.Advertisement{there}
	if err := b.c.Admit(t.Context(), new(rec)); err == nil || !strings.Contains(err.Error(), "host there has it with encryption, wireguard, and here ipsec") {
		t.Errorf("a host with WireGuard: %v", err)
	}
}

// TestBothCiphers: a host can have both WireGuard and IPsec networks. Each kind has its own key, address and peers.
func TestBothCiphers(t *testing.T) {
	start := time.Now()
	b, first := protected(t)
	second := blue(43)
	second.Options.Encrypted = record.EncryptWireGuard
	if err := b.c.Admit(t.Context(), &second); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(second, nil)
	if first.Underlay == second.Underlay || first.MTU != second.MTU {
		t.Errorf("addresses %s and %s, MTU %d and %d", first.Underlay, second.Underlay, first.MTU, second.MTU)
	}
	if err := b.member(1, vtep(1), datapath.Key{8}); err != nil {
		t.Fatal(err)
	}
	b.c.syncEncryption(t.Context())
	b.c.syncEncryption(t.Context()) // this call sees the kernel's state
	if esp, wg := b.ipsec[len(b.ipsec)-1], b.ciphers[len(b.ciphers)-1]; len(esp.Peers) != 1 || len(wg.Peers) != 0 || esp.Inside != first.Underlay || wg.Port == 0 {
		t.Errorf("hosts %+v and %+v", esp.Peers, wg.Peers)
	}
	if p := b.c.Status().Peers[0]; p.Cipher != nil || p.IPsec == nil || p.IPsec.Received != 7 || p.IPsec.Sent != 7 || p.IPsec.Handshake.Before(start) {
		t.Errorf("status %+v", p.IPsec)
	}
}

// TestEpochTold: new keys are advertised once the kernel has them, even if the setup for one of the other hosts fails.
func TestEpochTold(t *testing.T) {
	b, _ := protected(t)
	if err := b.member(1, vtep(1), datapath.Key{8}); err != nil {
		t.Fatal(err)
	}
	told := func() datapath.Key { return b.c.table.Own()[0].Cipher.Epoch }
	first := told()
	if first == (datapath.Key{}) {
		t.Fatal("no epoch is told")
	}
	b.c.keys.Lifetime = 0
	b.noCipher = errors.New("no buffer space")
	b.c.syncEncryption(t.Context())
	if told() != first {
		t.Error("keys are told that the kernel does not have")
	}
	b.noCipher = &datapath.HostError{Outside: vtep(1), Err: errors.New("file exists")}
	b.c.syncEncryption(t.Context())
	if told() == first {
		t.Error("the other hosts wait for one")
	}
	b.noCipher, b.c.keys.Lifetime = nil, ipsec.Lifetime
	if err := b.member(2, netip.MustParseAddr("2001:db8::2"), datapath.Key{8}); err != nil {
		t.Fatal(err)
	}
	b.c.syncEncryption(t.Context())
	if list := b.c.Status().Troubles; len(list) != 1 || !strings.Contains(list[0].Reason, "IPsec needs one version of IP") || len(b.ipsec[len(b.ipsec)-1].Peers) != 1 {
		t.Errorf("troubles %+v", list)
	}
}

// TestNetworkAgain: a network that is removed and immediately recreated encrypts at once, with new keys.
func TestNetworkAgain(t *testing.T) {
	b, rec := protected(t)
	sends := func() datapath.SA {
		t.Helper()
		if err := b.member(1, vtep(1), datapath.Key{8}); err != nil {
			t.Fatal(err)
		}
		b.c.syncEncryption(t.Context())
		last := b.ipsec[len(b.ipsec)-1]
		if len(last.Peers) != 1 || last.Peers[0].Out.Secret == (datapath.Secret{}) {
			t.Fatalf("no key to send with: %+v", last)
		}
		return last.Peers[0].Out
	}
	first, epoch := sends(), b.c.table.Own()[0].Cipher.Epoch
	b.c.Withdraw(rec)
	b.c.syncEncryption(t.Context())
	if err := b.c.Admit(t.Context(), &rec); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(rec, nil)
	if sends() == first || b.c.table.Own()[0].Cipher.Epoch == epoch {
		t.Error("the keys are the same")
	}
}

// TestNoPort: IPsec has no port. An older host, which would mistake the address for a WireGuard endpoint, must reject
// it.
func TestNoPort(t *testing.T) {
	b, _ := protected(t)
	p := b.c.table.Own()[0]
	if p.Cipher.Endpoint.Port() != 0 || p.Cipher.Endpoint.Addr() != b.under.Addr {
		t.Errorf("advertised %s", p.Cipher.Endpoint)
	}
	p.Cipher.Epoch = datapath.Key{}
	if err := p.Check(cluster.Latest(time.Now())); err == nil {
		t.Error("a WireGuard device without a port is believed")
	}
}
