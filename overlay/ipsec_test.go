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
	"github.com/weftnet/weft/overlay/internal/ipsec"
)

// newIPsecHost returns a host with a network that IPsec encrypts.
func newIPsecHost(t *testing.T) (*fakeHost, record.Network) {
	t.Helper()
	b := newFakeHost(t)
	b.c.c.WireGuardPort = 7957
	rec := testNetwork(42)
	rec.Options.Encrypted = record.EncryptIPsec
	if err := b.c.Admit(t.Context(), &rec); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(rec, nil)
	return b, rec
}

// member makes host n advertise the IPsec network 42, with the given underlay address and epoch.
func (b *fakeHost) member(n int, at netip.Addr, epoch datapath.Key) error {
	b.t.Helper()
	key, p := datapath.Key{byte(n), 9}, advertise(n, 42)
	p.Version, p.Port, p.Subnets, p.MTU = 1, datapath.EncryptedPort, b.c.table.Own()[0].Subnets, 1350
	p.VTEP, p.Encryption = key.Addr(), cluster.EncryptionPeer{Key: key, Endpoint: netip.AddrPortFrom(at, 0), Epoch: epoch}
	b.c.table.Heard(p.Host, p.Name)
	_, err := b.c.table.Merge(cluster.Report{Advertisement: p})
	return err
}

// A host rejects an IPsec network if it cannot encrypt, or if other hosts use another kind of encryption.
func TestAdmitRejectsUnsupportedOrMismatchedIPsec(t *testing.T) {
	b := newFakeHost(t)
	b.c.c.WireGuardPort = 7957
	rec := testNetwork(42)
	rec.Options.Encrypted = record.EncryptIPsec
	b.encryptErr = errors.New("this kernel cannot encrypt")
	if err := b.c.Admit(t.Context(), new(rec)); err == nil || err.Error() != "option encrypted: this kernel cannot encrypt" {
		t.Errorf("%v", err)
	}
	b.encryptErr = nil
	there := otherHost("10.44.0.0/16")
	there.Port, there.MTU = datapath.EncryptedPort, 1350
	there.Encryption = cluster.EncryptionPeer{Key: datapath.Key{1}, Endpoint: wireGuardEndpoint(vtep(1))}
	b.c.transport, b.others = b, []cluster.Advertisement{there}
	if err := b.c.Admit(t.Context(), new(rec)); err == nil || !strings.Contains(err.Error(), "host there has it with encryption, wireguard, and here ipsec") {
		t.Errorf("a host with WireGuard: %v", err)
	}
}

// A host can have both WireGuard and IPsec networks. Each kind has its own key, address and peers.
func TestWireGuardAndIPsecNetworksCoexist(t *testing.T) {
	start := time.Now()
	b, first := newIPsecHost(t)
	second := testNetwork(43)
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
	b.c.syncEncryption(t.Context()) // the second call reads the SAs that the first call installed
	esp, wg := b.ipsec[len(b.ipsec)-1], b.wireGuardConfigs[len(b.wireGuardConfigs)-1]
	if len(esp.Peers) != 1 || len(wg.Peers) != 0 || esp.Inside != first.Underlay || wg.Port == 0 {
		t.Errorf("hosts %+v and %+v", esp.Peers, wg.Peers)
	}
	if p := b.c.Status().Peers[0]; p.WireGuard != nil || p.IPsec == nil || p.IPsec.Received != 7 || p.IPsec.Sent != 7 || p.IPsec.Handshake.Before(start) {
		t.Errorf("status %+v", p.IPsec)
	}
}

// New keys are advertised once the kernel has them, even if the setup for one of the other hosts fails.
func TestIPsecKeyIsAdvertisedOnlyOnceInstalled(t *testing.T) {
	b, _ := newIPsecHost(t)
	if err := b.member(1, vtep(1), datapath.Key{8}); err != nil {
		t.Fatal(err)
	}
	told := func() datapath.Key { return b.c.table.Own()[0].Encryption.Epoch }
	first := told()
	if first == (datapath.Key{}) {
		t.Fatal("no epoch is told")
	}
	b.c.keys.Lifetime = 0
	b.encryptErr = errors.New("no buffer space")
	b.c.syncEncryption(t.Context())
	if told() != first {
		t.Error("keys are told that the kernel does not have")
	}
	b.encryptErr = &datapath.HostError{Outside: vtep(1), Err: errors.New("file exists")}
	b.c.syncEncryption(t.Context())
	if told() == first {
		t.Error("the other hosts wait for one")
	}
	b.encryptErr, b.c.keys.Lifetime = nil, ipsec.Lifetime
	if err := b.member(2, netip.MustParseAddr("2001:db8::2"), datapath.Key{8}); err != nil {
		t.Fatal(err)
	}
	b.c.syncEncryption(t.Context())
	list := b.c.Status().Warnings
	if len(list) != 1 || !strings.Contains(list[0].Reason, "IPsec needs one version of IP") || len(b.ipsec[len(b.ipsec)-1].Peers) != 1 {
		t.Errorf("warnings %+v", list)
	}
}

// A network that is removed and immediately recreated encrypts at once, with new keys.
func TestRecreatedIPsecNetworkGetsNewKeys(t *testing.T) {
	b, rec := newIPsecHost(t)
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
	first, epoch := sends(), b.c.table.Own()[0].Encryption.Epoch
	b.c.Withdraw(rec)
	b.c.syncEncryption(t.Context())
	if err := b.c.Admit(t.Context(), &rec); err != nil {
		t.Fatal(err)
	}
	b.c.Publish(rec, nil)
	if sends() == first || b.c.table.Own()[0].Encryption.Epoch == epoch {
		t.Error("the keys are the same")
	}
}

// IPsec has no port. An older host, which would mistake the address for a WireGuard endpoint, must reject the
// advertisement.
func TestIPsecEndpointIsAdvertisedWithoutPort(t *testing.T) {
	b, _ := newIPsecHost(t)
	p := b.c.table.Own()[0]
	if p.Encryption.Endpoint.Port() != 0 || p.Encryption.Endpoint.Addr() != b.under.Addr {
		t.Errorf("advertised %s", p.Encryption.Endpoint)
	}
	p.Encryption.Epoch = datapath.Key{}
	if err := p.Check(cluster.Latest(time.Now())); err == nil {
		t.Error("a WireGuard device without a port is believed")
	}
}
