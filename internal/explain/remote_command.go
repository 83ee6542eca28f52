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

// Remote asks a question of weft on another host.
type Remote func(ctx context.Context, from, to string) (Answer, error)

// AskBoth asks this host, which has the sender, and if it gets no answer also the host that has the
// receiver. That one looks at what arrives there while this one goes on probing.
func AskBoth(ctx context.Context, src Sources, q Question, there Remote) (Answer, error) {
	if _, err := netip.ParseAddr(q.To); err != nil {
		a, err := there(ctx, "host", q.To)
		if err != nil {
			return Answer{}, err
		}
		if !a.ToAddress.IsValid() {
			a.Do = "there: " + a.Do
			return a, nil // it does not run, for example
		}
		q.To = a.ToAddress.WithZone("").String() // a zone may have any characters
	}
	a, err := Ask(ctx, src, q)
	if err != nil || a.Reachable || !a.FromAddress.IsValid() {
		return a, err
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
			return a.with(r.Answer), r.error
		default:
		}
		if _, err := Ask(ctx, src, q); err != nil {
			return Answer{}, err
		}
	}
}

// with joins what the receiver's host says. It knows better, unless nothing arrives there.
func (a Answer) with(b Answer) Answer {
	for _, s := range b.Steps {
		s.Where = "there: " + s.Where
		a.Steps = append(a.Steps, s)
	}
	switch {
	case b.Reachable:
		a.Code, a.Culprit, a.Do = Unexplained, "", "weft ping "+a.From+" "+a.To
		a.Why = fmt.Sprintf("%s has answered on its host, and the answer does not arrive here", a.To)
	case b.Code != NotArriving:
		a.Code, a.Culprit, a.Why, a.Do = b.Code, b.Culprit, "on its host, "+b.Why, "there: "+b.Do
	case a.Code == NoAnswerElsewhere || a.Code == Unexplained:
		a.Code, a.Culprit = NoAnswerElsewhere, b.To
		a.Why += ", nor did it arrive on the other host"
		a.Do = "look at what is between the hosts: weft ping " + a.From + " " + a.To
	}
	return a
}

const (
	// mostOfAnswer and longestAnswer bound what another host says.
	mostOfAnswer  = 1 << 20
	longestAnswer = 30 * time.Second
)

// By returns a Remote that asks weft on another host by a command, such as ssh.
func By(command []string) Remote {
	return func(ctx context.Context, from, to string) (a Answer, err error) {
		ctx, cancel := context.WithTimeout(ctx, longestAnswer)
		defer cancel()
		cmd := exec.CommandContext(ctx, command[0], append(command[1:len(command):len(command)], "explain", from, to, "--json")...)
		cmd.WaitDelay = time.Second
		out, said := &capped{most: mostOfAnswer}, &capped{most: 1 << 10}
		cmd.Stdout, cmd.Stderr = out, said
		err = cmd.Run()
		if jerr := json.Unmarshal(out.Bytes(), &a); jerr != nil { // with exit code 1, there is an answer too
			return a, fmt.Errorf("%s: no answer of weft there: %w: %s", strings.Join(command, " "), errors.Join(err, jerr), strings.TrimSpace(said.String()))
		}
		return a.OneLine(), nil
	}
}

// capped keeps the first bytes that are written.
type capped struct {
	bytes.Buffer
	most int
}

func (c *capped) Write(b []byte) (int, error) {
	_, _ = c.Buffer.Write(b[:min(len(b), c.most-c.Len())])
	return len(b), nil
}
