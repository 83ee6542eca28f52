package gossip

import (
	"bytes"
	"context"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

func TestRequestReturnsResponseOrError(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 3, func(c *Config) {
			if c.Name == "host-2" {
				return // this host serves no requests
			}
			c.Answer = func(_ context.Context, host string, question []byte) []byte {
				if string(question) == "silence" {
					return nil
				}
				return append([]byte(host+" to "+c.Name+": "), question...)
			}
		})
		var hosts map[string]string
		within(t, 5*time.Second, "host-0 is known", func() bool {
			hosts, _, _ = nodes[1].Hosts()
			return len(hosts) == 1 && hosts["id-0"] == "host-0"
		})
		long := strings.Repeat("x", maxBody-100)
		for _, body := range []string{"", "what?", long} {
			got, err := nodes[1].Question(t.Context(), "id-0", []byte(body))
			if want := "id-1 to host-0: " + body; err != nil || string(got) != want {
				t.Errorf("asked %.10q, got %.40q, %v", body, got, err)
			}
		}
		if _, err := nodes[1].Question(t.Context(), "id-0", []byte(long+long)); err == nil {
			t.Error("a question that is too long was sent")
		}
		if _, err := nodes[1].Question(t.Context(), "id-9", nil); err == nil {
			t.Error("a stranger answered")
		}
		ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
		defer cancel()
		if _, err := nodes[1].Question(ctx, "id-0", []byte("silence")); err == nil {
			t.Error("got an answer that nobody gave")
		}
		if len(nodes[1].asked) != 0 {
			t.Error("questions stay in memory for ever")
		}
	})
}

// A host lists the expected hosts that are missing, by the best name that it knows.
func TestHostsListsMissingPeersByName(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 3)
		missing := func(x *node, want ...string) func() bool {
			return func() bool {
				_, got, err := x.Hosts()
				return err == nil && slices.Equal(got, want)
			}
		}
		for _, x := range nodes {
			within(t, 5*time.Second, "all are there", missing(x))
		}
		nodes[0].stop()
		nodes[2].stop()
		within(t, 20*time.Second, "the others are missing", missing(nodes[1], "host-0", "host-2"))
		nodes[1].AddPeers("192.0.2.1")
		within(t, 5*time.Second, "a new peer is missing", missing(nodes[1], "192.0.2.1", "host-0", "host-2"))
	})
}

// A host that floods another with requests is rate-limited, and other hosts still get responses.
func TestRequestsAreRateLimitedPerHost(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		var busy atomic.Int32
		release := make(chan struct{})
		defer close(release)
		nodes := w.cluster(t, 3, func(c *Config) {
			c.Answer = func(ctx context.Context, host string, _ []byte) []byte {
				if host == "id-1" {
					busy.Add(1)
					select {
					case <-release:
					case <-ctx.Done():
					}
				}
				return []byte("yes")
			}
		})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		for range 1000 {
			nodes[0].handleRequest(encodeRequest("id-1", 1, false, nil)) // deliver the request as if it had arrived on a stream
		}
		within(t, 5*time.Second, "some are being answered", func() bool { return busy.Load() == maxAtOnce })
		for range 10 {
			if got, err := nodes[2].Question(ctx, "id-0", nil); err != nil || string(got) != "yes" {
				t.Fatalf("host-2 got %q, %v", got, err)
			}
		}
		if n := busy.Load(); n != maxAtOnce {
			t.Errorf("%d questions of one host are answered at once, want %d", n, maxAtOnce)
		}
	})
}

// A request that reaches the wrong host, with the same address at another site, is dropped.
func TestRequestForAnotherReceiverIsDropped(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		var asked atomic.Int32
		nodes := w.cluster(t, 2, func(c *Config) {
			c.Answer = func(context.Context, string, []byte) []byte { asked.Add(1); return []byte("yes") }
		})
		named := func(id string) []byte { return appendText([]byte{wireTo}, id) }
		delegate{nodes[0].Gossip}.NotifyMsg(append(named("id-9"), encodeRequest("id-1", 1, false, nil)...))
		delegate{nodes[0].Gossip}.NotifyMsg(named("id-0"))
		var names atomic.Int32
		w.mu.Lock()
		w.tap = func(b []byte) {
			if bytes.Contains(b, named("id-0")) {
				names.Add(1)
			}
		}
		w.mu.Unlock()
		if got, err := nodes[1].Question(t.Context(), "id-0", nil); err != nil || string(got) != "yes" {
			t.Fatalf("got %q, %v", got, err)
		}
		if answered, addressed := asked.Load(), names.Load(); answered != 1 || addressed != 1 {
			t.Errorf("%d questions were answered, %d named the receiver", answered, addressed)
		}
	})
}

// Only the host to which a request was sent can respond, and only once.
func TestForgedAndDuplicateResponsesAreDropped(t *testing.T) {
	t.Parallel()
	simulate(t, func(t *testing.T, w *wires) {
		nodes := w.cluster(t, 3)
		g := nodes[0].Gossip
		q := pendingRequest{"id-1", make(chan []byte, 1)}
		g.mu.Lock()
		g.asked[7] = q
		g.mu.Unlock()
		for _, b := range [][]byte{
			encodeRequest("id-2", 7, true, []byte("forged")),
			encodeRequest("id-1", 8, true, []byte("other")),
			encodeRequest("id-9", 7, true, []byte("stranger")),
			encodeRequest("id-1", 7, false, []byte("question")), {wireRequest}, {wireRequest, 200, 'a'},
		} {
			g.handleRequest(b)
		}
		if len(q.answer) != 0 {
			t.Errorf("took %q for an answer", <-q.answer)
		}
		for range 3 {
			g.handleRequest(encodeRequest("id-1", 7, true, []byte("right")))
		}
		if got := string(<-q.answer); got != "right" || len(q.answer) != 0 {
			t.Errorf("got %q and %d more", got, len(q.answer))
		}
	})
}

func FuzzDecodeRequest(f *testing.F) {
	f.Add(encodeRequest("a", 1, true, []byte("body")))
	f.Add([]byte{wireRequest, 5, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		from, number, answer, body, ok := decodeRequest(b)
		if !ok {
			return
		}
		again, n, a, rest, ok := decodeRequest(encodeRequest(from, number, answer, body))
		if !ok || again != from || n != number || a != answer || !bytes.Equal(rest, body) {
			t.Fatalf("%q %d %v %q became %q %d %v %q", from, number, answer, body, again, n, a, rest)
		}
	})
}
