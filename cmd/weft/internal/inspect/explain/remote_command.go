package explain

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
	"time"
)

// Remote runs `weft explain` on another host.
type Remote func(ctx context.Context, from, to string) (Answer, error)

// AskBoth probes from this host, which has the sender. If the probe fails, AskBoth also queries the receiver's host,
// which traces the arriving packets while this host keeps probing.
func AskBoth(ctx context.Context, src Sources, q Question, there Remote) (Answer, error) {
	byName := q
	if _, err := netip.ParseAddr(q.To); err != nil {
		a, err := there(ctx, "host", q.To)
		if err != nil {
			return Answer{}, err
		}
		if !a.ToAddress.IsValid() {
			a.Do = "there: " + a.Do
			return a, nil // the receiver has no address, for example because it is not running
		}
		q.To = a.ToAddress.WithZone("").String() // strip the IPv6 zone, which may contain any characters
	}
	a, err := Ask(ctx, src, q)
	if err != nil || !a.FromAddress.IsValid() || a.Code == NotAnnounced {
		return a, err
	}
	if a.Reachable {
		return checkRemoteName(ctx, src, byName, a), nil
	}
	type reply struct {
		Answer
		error
	}
	replies := make(chan reply, 1)
	go func() {
		b, err := there(ctx, a.FromAddress.String(), a.To)
		replies <- reply{b, err}
	}()
	for {
		select {
		case r := <-replies:
			return a.merge(r.Answer), r.error
		default:
		}
		if _, err := Ask(ctx, src, q); err != nil {
			return Answer{}, err
		}
	}
}

// merge merges b, the verdict of the receiver's host, into this host's verdict a. b takes precedence, unless no packet
// arrived on the receiver's host.
func (a Answer) merge(b Answer) Answer {
	for _, s := range b.Steps {
		s.Where = "there: " + s.Where
		a.Steps = append(a.Steps, s)
	}
	switch {
	case b.Reachable:
		a.Code, a.Culprit, a.Do = Unexplained, "", a.pingCommand()
		a.Why = fmt.Sprintf("%s has answered on its host, and the answer does not arrive here", a.To)
	case b.Code != NotArriving:
		a.Code, a.Culprit, a.Why, a.Do = b.Code, b.Culprit, "on its host, "+b.Why, "there: "+b.Do
	case a.Code == NoAnswerElsewhere || a.Code == Unexplained:
		a.Code, a.Culprit = NoAnswerElsewhere, b.To
		a.Why += ", nor did it arrive on the other host"
		a.Do = "check the network between the hosts: " + a.pingCommand()
	}
	return a
}

// pingCommand returns the command that probes the layers of the answer's path. It takes no UDP port.
func (a Answer) pingCommand() string {
	if strings.HasSuffix(a.To, "/udp") {
		return "weft ping " + a.From + " " + a.ToAddress.String()
	}
	return "weft ping " + a.From + " " + a.To
}

const (
	// maxRemoteOutput and remoteTimeout limit the output and the duration of the remote command.
	maxRemoteOutput = 1 << 20
	remoteTimeout   = 30 * time.Second
)

// By returns a Remote that runs weft on another host through a command such as ssh.
func By(command []string) Remote {
	return func(ctx context.Context, from, to string) (a Answer, err error) {
		ctx, cancel := context.WithTimeout(ctx, remoteTimeout)
		defer cancel()
		cmd := exec.CommandContext(ctx, command[0], append(command[1:len(command):len(command)], "explain", from, to, "--json")...)
		cmd.WaitDelay = time.Second
		out, stderr := &limitedBuffer{most: maxRemoteOutput}, &limitedBuffer{most: 1 << 10}
		cmd.Stdout, cmd.Stderr = out, stderr
		err = cmd.Run()
		if jerr := json.Unmarshal(out.Bytes(), &a); jerr != nil { // weft also prints a verdict when it exits with code 1
			return a, fmt.Errorf("%s: weft did not answer there: %w: %s", strings.Join(command, " "), errors.Join(err, jerr), strings.TrimSpace(stderr.String()))
		}
		return a.OneLine(), nil
	}
}

// limitedBuffer keeps the first bytes that are written.
type limitedBuffer struct {
	bytes.Buffer
	most int
}

func (c *limitedBuffer) Write(b []byte) (int, error) {
	_, _ = c.Buffer.Write(b[:min(len(b), c.most-c.Len())])
	return len(b), nil
}
