package lan

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/net/bpf"

	"github.com/weftnet/weft/internal/datapath"
)

// watchedFrame is a packet, and what a watch of some addresses reports of it.
type watchedFrame struct {
	name   string
	packet []byte
	passes bool // whether the kernel's filter lets it through
	claims []datapath.Claim
}

var (
	claimant, claimantsHost = datapath.MAC{2, 0, 0, 0, 0, 9}, datapath.MAC{2, 0, 0, 0, 0, 1}

	running4, running6 = netip.MustParseAddr("192.0.2.10"), netip.MustParseAddr("2001:db8::10")
	asked4, asked6     = netip.MustParseAddr("192.0.2.11"), netip.MustParseAddr("2001:db8::11")
	foreign4, foreign6 = netip.MustParseAddr("192.0.2.12"), netip.MustParseAddr("2001:db8::12")
)

func requestFrom(from, to netip.Addr) []byte {
	if from.Is4() {
		b := arpProbe(claimant, to)
		copy(b[14:], from.AsSlice())
		return b
	}
	b := solicitation(to)
	copy(b[8:], from.AsSlice())
	return b
}

func watchedFrames() (list []watchedFrame) {
	for _, a := range [][3]netip.Addr{{running4, asked4, foreign4}, {running6, asked6, foreign6}} {
		running, asked, foreign := a[0], a[1], a[2]
		announced := func(a netip.Addr, host datapath.MAC) []byte { return announcement(a, claimant, host)[ethernetLen:] }
		claim := datapath.Claim{Addr: running, MAC: claimant}
		list = append(list, []watchedFrame{
			{"announcement", announced(running, datapath.MAC{}), true, []datapath.Claim{claim}},
			{"signed", announced(running, claimantsHost), true, []datapath.Claim{{Addr: running, MAC: claimant, Host: claimantsHost}}},
			{"unchecked", announced(running, Signature(claimantsHost, true)), true,
				[]datapath.Claim{{Addr: running, MAC: claimant, Host: claimantsHost, Unchecked: true}}},
			{"filled with ones", announced(running, groupOf(running4)), true, []datapath.Claim{claim}},
			{"filled with the sender", announced(running, claimant), true, []datapath.Claim{claim}},
			{"request from it", requestFrom(running, foreign), true, []datapath.Claim{claim, {Addr: foreign}}},
			{"awaited request", requestFrom(foreign, asked), true, []datapath.Claim{{Addr: foreign, MAC: claimant}, {Addr: asked}}},
			{"other request", requestFrom(foreign, running), false, nil},
			{"other announcement", announced(foreign, claimantsHost), false, nil},
		}...)
	}
	return append(list, []watchedFrame{
		{"probe", arpProbe(claimant, asked4), true, nil},
		{"duplicate address detection", solicitation(asked6), true, nil},
		{"proxy's reply", arp{sender: claimantsHost, from: foreign4, to: running4}.reply(claimant), true, nil},
		{"proxy's reply to a probe", arp{sender: claimantsHost, from: netip.IPv4Unspecified(), to: running4}.reply(claimant), true, nil},
		{"proxy's advertisement", advertisement(running6, foreign6, claimant, 0), true, nil},
		{"solicited advertisement", advertisement(running6, foreign6, claimant, flagSolicited|flagOverride), true, nil},
		{"router solicitation", routerSolicitation(), false, nil},
	}...)
}

// passes runs the filter of a packet's IP family.
func passes(t *testing.T, l datapath.WatchedLink, packet []byte) bool {
	t.Helper()
	filter := arpFilter(l)
	if packet[0]>>4 == 6 {
		filter = neighborFilter(l)
	}
	var program []bpf.Instruction
	for _, i := range filter {
		program = append(program, bpf.RawInstruction{Op: i.Code, Jt: i.Jt, Jf: i.Jf, K: i.K}.Disassemble())
	}
	vm, err := bpf.NewVM(program)
	if err != nil {
		t.Fatal(err)
	}
	kept, err := vm.Run(packet)
	if err != nil {
		t.Fatal(err)
	}
	return kept >= len(packet)
}

func TestWatchReportsOnlyClaimsOfItsAddresses(t *testing.T) {
	for _, others := range []int{0, maxFiltered - 2, maxFiltered} {
		l := datapath.WatchedLink{Addrs: []netip.Addr{running4, running6, asked4, asked6}, Asked: []netip.Addr{asked4, asked6}}
		for i := range others {
			l.Addrs = append(l.Addrs, netip.AddrFrom4([4]byte{10, 0, 0, byte(i)}), netip.MustParseAddr(fmt.Sprintf("fd00::1:%x", i)))
		}
		for _, f := range watchedFrames() {
			got := passes(t, l, f.packet)
			if got != f.passes && (f.passes || others < maxFiltered) {
				t.Errorf("%s, %d other addresses: passes %t: %x", f.name, others, got, f.packet)
			}
			if claims := parseClaims(f.packet, claimant); f.passes && !slices.Equal(claims, f.claims) {
				t.Errorf("%s: claims %v, want %v", f.name, claims, f.claims)
			}
		}
	}
}

func FuzzParseClaims(f *testing.F) {
	for _, frame := range watchedFrames() {
		f.Add(frame.packet)
	}
	f.Fuzz(func(t *testing.T, packet []byte) {
		for _, c := range parseClaims(packet, claimant) {
			if !c.Addr.IsValid() || c.Host != (datapath.MAC{}) && c.Host == c.MAC {
				t.Errorf("claim %+v", c)
			}
		}
	})
}
