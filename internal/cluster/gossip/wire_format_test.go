package gossip

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/weftnet/weft/internal/cluster"
	"github.com/weftnet/weft/internal/datapath"
)

func someMessage() message {
	six := netip.MustParseAddr("fd00::1")
	full := cluster.Endpoint{
		MAC: mac(1), Addrs: []netip.Addr{addr(1), six}, Timestamp: 7,
		Ports: []cluster.Port{{Proto: datapath.TCP, Host: 8080, To: 80}}, Names: []string{"web"}, Groups: []string{"db", "web"},
	}
	p := advertise(1, 5, full, cluster.Endpoint{MAC: mac(2), Timestamp: 8})
	key := datapath.Key{7}
	p.Version, p.VTEP, p.Encryption = 9, key.Addr(), cluster.EncryptionPeer{Key: key, Endpoint: netip.AddrPortFrom(addr(9), 7957)}
	p.Ways = cluster.Ways{
		Lacks:  []uint64{3},
		Relays: []cluster.Relay{{A: 1, B: 2, Port: 21504}},
		Seen:   []cluster.SeenAt{{Host: 4, At: netip.AddrPortFrom(six, 1024)}},
		Also:   []netip.AddrPort{netip.AddrPortFrom(addr(8), 7957)},
		Near:   []cluster.Distance{{Host: 4, Log: 5}},
	}
	p.Subnets = append(p.Subnets, netip.MustParsePrefix("fd00::/64"))
	p.Ranges = []netip.Prefix{netip.MustParsePrefix("10.0.1.0/24"), netip.MustParsePrefix("fd00::/64")}
	p.Spaces = []cluster.Space{"blue/x", "/"}
	p.Policy = cluster.Policy{Set: 6, Text: "allow web -> db", Released: true, Name: "shop_default", Project: "shop"}
	p.NamesPolicies = true
	return message{
		From: "b", At: netip.AddrPortFrom(six, 7947), Query: 1, Hello: true, VNIs: []uint32{1, 16777215}, Answer: 3, Acks: []ack{{5, 6}},
		Advertisements: []cluster.Report{
			{Advertisement: p},
			{Advertisement: cluster.Advertisement{Host: "c", Name: "host-2", VNI: 1, Version: 4, Gone: true}, Unreachable: time.Hour, Guessed: true},
		},
		Loud: true, To: "c", Via: "d",
	}
}

// someChange returns a message with a delta of an advertisement.
func someChange() message {
	p := advertise(1, 5, cluster.Endpoint{MAC: mac(3), Addrs: []netip.Addr{addr(3)}, Timestamp: 7, Draining: true})
	p.Version = 9
	return message{From: "b", Advertisements: []cluster.Report{{Advertisement: p, Base: 8, Digest: 5, SamePolicy: true, Ended: []datapath.MAC{mac(1), mac(4)}}}}
}

// someEpoch returns a message of a host that encrypts with IPsec, and so advertises an ephemeral key (Epoch).
func someEpoch() message {
	m := someChange()
	p := &m.Advertisements[0].Advertisement
	p.Encryption = cluster.EncryptionPeer{Key: datapath.Key{7}, Endpoint: netip.AddrPortFrom(addr(9), 0), Epoch: datapath.Key{8}}
	return m
}

func TestMessageRoundTripsAndRejectsDamagedInput(t *testing.T) {
	for _, m := range []message{{From: "b"}, someMessage(), someChange(), someEpoch()} {
		b := m.encode()
		got, err := decode(b)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(m, got, ips); diff != "" {
			t.Fatal(diff)
		}
		for n := range b {
			if _, err := decode(b[:n]); err == nil {
				t.Fatalf("the first %d of %d bytes are taken for a message", n, len(b))
			}
		}
	}
	if _, err := decode([]byte{wireVersion + 1, 1, 'b'}); !errors.Is(err, errWire) {
		t.Fatalf("message of another version: %v", err)
	}
	if _, err := decode(make([]byte, maxState+1)); err == nil {
		t.Fatal("a message of any length is decoded")
	}
	long := message{From: "b"}.encode()
	copy(long[len(long)-4:], []byte{0, 0, 0, 1})
	if _, err := decode(append(long, 0xff, 0xff, 0xff, 0xff)); err == nil {
		t.Fatal("an advertisement of 4 GiB is taken for one")
	}
}

// This test pins the wire format of this release. A change breaks compatibility, unless it only appends to an
// advertisement, an endpoint or the message.
func TestMessageEncodingMatchesGoldenFile(t *testing.T) {
	want, err := os.ReadFile("testdata/message.hex")
	if err != nil {
		t.Fatal(err)
	}
	if got := hex.Dump(someMessage().encode()); got != string(want) {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

// This release and a later one, which sends more fields, exchange the fields that both know.
func TestDecodeSkipsFieldsOfLaterRelease(t *testing.T) {
	sent := someMessage()
	got, err := decode(grown(t, sent.encode()))
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(sent, got, ips); diff != "" {
		t.Errorf("of a later release: %s", diff)
	}
	for _, k := range got.Advertisements {
		table := cluster.NewTable("a", testGrace)
		table.Set(advertise(0, k.Advertisement.VNI))
		if _, err := table.Merge(cluster.Report{Advertisement: k.Advertisement, Unreachable: k.Unreachable}); err != nil {
			t.Errorf("advertisement of %s: %v", k.Advertisement.Host, err)
		}
	}
}

// grown returns a message as a later release sends it, with extra bytes after each endpoint, each advertisement and the
// whole message.
func grown(t *testing.T, b []byte) []byte {
	t.Helper()
	const more = "what was added"
	m, err := decode(b)
	if err != nil {
		t.Fatal(err)
	}
	advertisements := m.Advertisements
	m.Advertisements = nil
	b = m.encode()
	b = binary.BigEndian.AppendUint32(b[:len(b)-4], uint32(len(advertisements)))
	for _, k := range advertisements {
		endpoints := k.Advertisement.Endpoints
		k.Advertisement.Endpoints = nil
		p, rest := appendReport(nil, k), appendRest(nil, k)
		if k.Advertisement.Gone {
			rest = nil
		} else {
			p = binary.BigEndian.AppendUint16(p[:len(p)-len(rest)-2], uint16(len(endpoints)))
		}
		for _, e := range endpoints {
			x := append(appendEndpoint(nil, e), more...)
			p = append(binary.BigEndian.AppendUint16(p, uint16(len(x))), x...)
		}
		p = append(append(p, rest...), more...)
		b = append(binary.BigEndian.AppendUint32(b, uint32(len(p))), p...)
	}
	return append(b, more...)
}

// A host's ID must be valid, because it is printed unescaped.
func TestDecodeRejectsInvalidSenderID(t *testing.T) {
	if _, err := decode(message{From: "\x1b[2J"}.encode()); err == nil {
		t.Error("a message of no host is read")
	}
}

func TestTwentyEndpointsFitIntoOnePacket(t *testing.T) {
	var list []cluster.Endpoint
	for i := range 20 {
		list = append(list, cluster.Endpoint{MAC: mac(i + 1), Addrs: []netip.Addr{addr(i)}, Timestamp: 1})
	}
	n := len(message{From: id(0), Advertisements: []cluster.Report{{Advertisement: advertise(0, 1, list...)}}}.encode())
	t.Logf("advertisement of 20 endpoints: %d bytes", n)
	if n > packetSpace {
		t.Fatalf("%d bytes are more than the %d of a packet", n, packetSpace)
	}
}

func FuzzMessage(f *testing.F) {
	f.Add(someMessage().encode())
	f.Add(message{From: "b", Query: 1}.encode())
	f.Add(someChange().encode())
	f.Add(message{From: "b", Forgotten: []exclusion{{Host: "c", Rejoins: 1}}}.encode())
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, b []byte) {
		before := bytes.Clone(b)
		m, err := decode(b)
		if !bytes.Equal(before, b) {
			t.Fatal("decode writes to its input")
		}
		if err != nil {
			return
		}
		again, err := decode(m.encode())
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(m, again, ips); diff != "" {
			t.Fatal(diff)
		}
		// No message that decodes may damage a table.
		table := cluster.NewTable("a", testGrace)
		table.Set(advertise(0, 5))
		for _, k := range m.Advertisements {
			_, _ = table.Merge(k)
			if k.Base != 0 { // give the delta a base to apply to
				base := k.Advertisement
				base.Version, base.Endpoints = k.Base, []cluster.Endpoint{{MAC: mac(1)}, {MAC: mac(2)}}
				_, _ = table.Merge(cluster.Report{Advertisement: base})
				_, _ = table.Merge(k)
			}
		}
		table.View(5)
		table.Expire()
	})
}
