package nft

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/weftnet/weft/internal/datapath"
)

// withSmallBuffers gives the test's sockets what LXC on Ubuntu 24.04 grants. Such a test must not run in parallel.
func withSmallBuffers(t *testing.T) {
	t.Helper()
	usual := SocketBuffer
	SocketBuffer = 212992
	t.Cleanup(func() { SocketBuffer = usual })
}

// allowedPorts returns 2,000 elements for a bridge port, which take over a third of a small buffer.
func allowedPorts(number int) (list []datapath.Element) {
	for port := range uint16(2000) {
		list = append(list, datapath.Element{Set: datapath.SetFrameInto, Link: fmt.Sprint("p", number), Class: 2, Proto: datapath.TCP, Port: port})
	}
	return list
}

func TestTablesBeyondSocketBufferAreRebuiltInSteps(t *testing.T) {
	withSmallBuffers(t)
	f, ns := newFirewall(t)
	all := slices.Concat(plainBridge, []datapath.Element{policedA})
	mustAdd(t, f, all...)
	for number := range 8 {
		mustAdd(t, f, allowedPorts(number)...)
		all = append(all, allowedPorts(number)...)
	}
	for _, damage := range []string{"flush ruleset", "flush chain inet weft forward"} {
		ns.Exec("nft", damage)
		wantOwned(t, f, nil)
		mustAdd(t, f, plainBridge...)
		wantOwned(t, f, all)
	}
}

func TestChangeBeyondSocketBufferIsRefusedAlone(t *testing.T) {
	withSmallBuffers(t)
	f, _ := newFirewall(t)
	mustAdd(t, f, plainBridge...)
	var large []datapath.Element
	for number := range 8 {
		large = append(large, allowedPorts(number)...)
	}
	if _, err := f.Add(t.Context(), large); err == nil || !strings.Contains(err.Error(), "sysctl -w net.core.wmem_max=") {
		t.Errorf("got %v, want the sysctls to set", err)
	}
	mustAdd(t, f, policedA)
	wantOwned(t, f, append([]datapath.Element{policedA}, plainBridge...))
}
