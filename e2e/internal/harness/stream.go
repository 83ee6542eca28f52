//go:build e2e

package harness

import (
	"fmt"
	"io"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/weftnet/weft/internal/testutil/waittest"
)

// Streamer is a probe that keeps sending to a server.
type Streamer struct {
	Cmd *exec.Cmd
	In  io.WriteCloser
	Out *Transcript
}

// AwaitAnswer waits until the probe has received its first reply.
func (s *Streamer) AwaitAnswer(tb testing.TB) {
	tb.Helper()
	waittest.For(tb, "the first answer", func() error {
		if out := s.Out.String(); !strings.Contains(out, firstAnswer) {
			return fmt.Errorf("%s printed %q", s.Cmd, out)
		}
		return nil
	})
}

// Result returns what the probe printed when it ended.
func (s *Streamer) Result() string { return strings.TrimPrefix(s.Out.String(), firstAnswer) }

// Finish fails if the connection broke.
func (s *Streamer) Finish(tb testing.TB, what string) {
	tb.Helper()
	_ = s.In.Close()
	if err := s.Cmd.Wait(); err != nil {
		tb.Errorf("%s: connection broke: %v %s", what, err, s.Out)
		return
	}
	var answers, longest int
	if _, err := fmt.Sscan(s.Result(), &answers, &longest); err != nil || answers == 0 {
		tb.Errorf("%s: connection said %q", what, s.Out)
	}
	Note("%s: %d answers on one connection meanwhile, the slowest after %d ms", what, answers, longest)
}

// Lost ends a flow and returns how many datagrams did not return, and the longest outage.
func (s *Streamer) Lost(tb testing.TB) (lost int, outage time.Duration) {
	tb.Helper()
	_ = s.In.Close()
	if err := s.Cmd.Wait(); err != nil {
		tb.Fatalf("flow: %v %s", err, s.Out)
	}
	var sent, ms int
	if _, err := fmt.Sscan(s.Result(), &sent, &lost, &ms); err != nil || sent == 0 || lost == sent {
		tb.Fatalf("flow said %q: nothing passed", s.Out)
	}
	return lost, time.Duration(ms) * time.Millisecond
}

// CheckNoLoss ends a UDP flow and fails if a datagram was lost.
func (s *Streamer) CheckNoLoss(tb testing.TB) {
	tb.Helper()
	if lost, outage := s.Lost(tb); lost > 0 {
		tb.Errorf("%d datagrams were lost, up to %v in a row", lost, outage)
	}
}

// StartStream opens a TCP connection, which must not break, and waits for its first reply. TCP retransmits, so only the
// UDP datagrams of StartFlow show an outage.
func StartStream(tb testing.TB, m *Machine, to string) *Streamer {
	tb.Helper()
	s := StartUntilClosed(tb, m.InNet(Suite.Probe, "stream", to))
	s.AwaitAnswer(tb)
	return s
}

// StartFlow starts to send numbered UDP datagrams, and waits until one has returned.
func StartFlow(tb testing.TB, m *Machine, to string) *Streamer {
	tb.Helper()
	s := StartUntilClosed(tb, m.InNet(Suite.Probe, "flow", to))
	s.AwaitAnswer(tb)
	return s
}

// firstAnswer is the line that the probe prints when its first reply arrives.
const firstAnswer = "answered\n"

// StartUntilClosed starts a command of the probe that runs until its input closes.
func StartUntilClosed(tb testing.TB, c *exec.Cmd) *Streamer {
	tb.Helper()
	s := &Streamer{Cmd: c, Out: &Transcript{}}
	var err error
	if s.In, err = s.Cmd.StdinPipe(); err != nil {
		tb.Fatal(err)
	}
	s.Cmd.Stdout, s.Cmd.Stderr = s.Out, s.Out
	if err := s.Cmd.Start(); err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() {
		// The command may be in another process namespace than nsenter. nsenter then waits for the command, and keeps
		// the output open until the command ends.
		_ = s.In.Close()
		KillProcess(s.Cmd)
	})
	return s
}
