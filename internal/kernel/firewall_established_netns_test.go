package kernel

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/datapath"
	"github.com/weftnet/weft/internal/testutil/tiertest"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

// udpFlow is a client's UDP socket. Nothing sends a datagram twice, so a lost one shows.
type udpFlow struct {
	t    *testing.T
	conn net.Conn
}

// openFlow connects a client to a target as in a probe, and waits until replies come.
func (w *world) openFlow(from, to string) udpFlow {
	w.t.Helper()
	target := w.resolve(0, to)
	if w.awaitReply(from, "udp", target, "first") == "" {
		w.t.Fatalf("%s does not answer %s", to, from)
	}
	var conn net.Conn
	var err error
	w.ns[from].Do(func() { conn, err = net.Dial("udp", target.String()) })
	w.must(err)
	w.t.Cleanup(func() { _ = conn.Close() })
	f := udpFlow{w.t, conn}
	f.exchange() // the reply establishes the connection
	return f
}

func (f udpFlow) send(text string) {
	f.t.Helper()
	if _, err := f.conn.Write([]byte(text)); err != nil {
		f.t.Fatal(err)
	}
}

// exchange sends one datagram, and waits for its reply.
func (f udpFlow) exchange() {
	f.t.Helper()
	f.send("ping")
	_ = f.conn.SetReadDeadline(time.Now().Add(waittest.Timeout)) // if it fails, so does Read
	if _, err := f.conn.Read(make([]byte, 200)); err != nil {
		f.t.Fatalf("a datagram or its reply is lost: %v", err)
	}
}

// packetsOf returns the packet counter of the first rule of an iptables chain that contains a text.
func (w *world) packetsOf(program, chain, text string) (packets int) {
	w.t.Helper()
	for line := range strings.Lines(w.host.Exec(program, "-v", "-S", chain)) {
		if _, counters, ok := strings.Cut(line, " -c "); ok && strings.Contains(line, text) {
			_, err := fmt.Sscan(counters, &packets)
			w.must(err)
			return packets
		}
	}
	w.t.Fatalf("%s has no rule with %q", chain, text)
	return 0
}

func TestEstablishedConnectionsSkipDockersChainsButNotDockerUser(t *testing.T) {
	t.Parallel()
	for _, variant := range tiertest.Size(t, []string{"nft", "legacy"}, []string{"nft"}) {
		t.Run(variant, func(t *testing.T) {
			t.Parallel()
			w, program := newWorld(t, true), "iptables-"+variant
			w.groupBridges()
			w.engine(variant)
			_, err := w.fw.Add(t.Context(), w.elements())
			w.must(err)
			wantHook(t, w.hook, 2)
			flow := w.openFlow("out", "host:80")

			const exchanges = 20
			w.host.Exec(program, "-I", "DOCKER-USER", "-p", "udp", "-j", "RETURN")
			w.host.Exec(program, "-I", "DOCKER-ISOLATION-STAGE-1", "-p", "udp", "-j", "RETURN")
			for range exchanges {
				flow.exchange()
			}
			if n := w.packetsOf(program, "DOCKER-USER", "udp"); n < 2*exchanges {
				t.Errorf("DOCKER-USER saw %d of %d packets", n, 2*exchanges)
			}
			if n := w.packetsOf(program, "DOCKER-ISOLATION-STAGE-1", "udp"); n >= exchanges {
				t.Errorf("Docker's isolation saw %d packets", n)
			}

			w.host.Exec(program, "-I", "DOCKER-USER", "-p", "udp", "-j", "DROP")
			flow.send("dropped")
			waittest.Until(t, "the new rule drops a packet of the open connection", func() bool {
				return w.packetsOf(program, "DOCKER-USER", "DROP") > 0
			})
			if w.hasHeard("a1", w.addr["out"][0].String(), "dropped") {
				t.Error("the container got the packet")
			}
		})
	}
}

func TestNoPacketIsLostWhileRulesOfFeaturesComeAndGo(t *testing.T) {
	t.Parallel()
	w := newWorld(t, true)
	w.groupBridges()
	w.engine("nft")
	_, err := w.fw.Add(t.Context(), append(plain("wfa", 1), w.published(anyHost, 80, "a1", 8080)...))
	w.must(err)
	wantHook(t, w.hook, 2)
	flows := []udpFlow{w.openFlow("out", "host:80"), w.openFlow("a1", "out:8080"), w.openFlow("a1", "a2:8080")}

	changed := make(chan error, 1)
	go func() { changed <- addAndRemoveFeatures(t.Context(), w) }()
	for {
		for _, flow := range flows {
			flow.exchange()
		}
		select {
		case err := <-changed:
			w.must(err)
			return
		default:
		}
	}
}

// addAndRemoveFeatures lets other networks begin and cease to use features, one after the other.
func addAndRemoveFeatures(ctx context.Context, w *world) error {
	for range tiertest.Size(w.t, 10, 2) {
		for _, e := range []datapath.Element{
			{Set: datapath.SetPoliced, Link: "other"},
			{Set: datapath.SetInternal, Link: "other"},
			{Set: datapath.SetSwitched, Link: "other"},
			{Set: datapath.SetConfined, Link: "other"},
			{Set: datapath.SetDiverted, Link: "other"},
			{Set: datapath.SetOwn, Link: "other"},
			{Set: datapath.SetTunnels, Port: 4793},
			{Set: datapath.SetEncrypted, Port: 4794},
		} {
			if _, err := w.fw.Add(ctx, []datapath.Element{e}); err != nil {
				return err
			}
			if err := w.fw.Remove(ctx, []datapath.Element{e}); err != nil {
				return err
			}
		}
	}
	return nil
}
