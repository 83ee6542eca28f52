//go:build e2e

package guarantees

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weftnet/weft/e2e/internal/harness"
	"github.com/weftnet/weft/internal/admin"
	"github.com/weftnet/weft/internal/testutil/waittest"
)

const (
	// cardDelay is how long after the plugin's start a late card appears.
	cardDelay = time.Second
	// longestCardDelay is well within the time for which weft waits. On a busy machine, the test may take longer.
	longestCardDelay = 4 * time.Second
)

// configureCards gives the host the cards of the model after a boot. A second card leads to a modem, and always has the
// name that the first one does not have.
func (s *site) configureCards(host *harness.Machine, m *model) {
	if m.replacedCards > 0 {
		host.Net(s.t, "ip", "link", "set", m.card, "address", fmt.Sprintf("02:00:00:00:01:%02x", m.replacedCards))
	}
	if !m.twoCards {
		return
	}
	if s.modem == nil {
		s.modem = harness.NewMachine(s.t, "modem", "")
		s.modem.Net(s.t, "nft", "table inet watch { chain dhcp { type filter hook prerouting priority 0; udp dport 67 counter; }; }")
	}
	name := otherCardName(m.card)
	s.modem.DeletePort(s.t, "wan")
	s.sh(host, "ip link add "+name+" address 02:00:00:00:02:01 up type veth peer name wan netns "+s.modem.PID())
	s.sh(s.modem, "ip link set wan up")
}

// renameCard gives the host's card a name, and a second card the former one.
func (s *site) renameCard(host *harness.Machine, m *model, name string) {
	script := `rename() { ip link set $1 down; ip link set $1 name $2; ip link set $2 up; }` + "\n"
	old := otherCardName(name)
	if m.twoCards {
		script += fmt.Sprintf("rename %[2]s renaming; rename %[1]s %[2]s; rename renaming %[1]s\n", old, name)
	} else {
		script += fmt.Sprintf("rename %s %s\n", old, name)
	}
	s.sh(host, script+"ip route add default via "+m.routerAddress)
	if !m.cableOut {
		s.awaitCarrier(host, name)
	}
}

// awaitCarrier waits until the kernel's work queue has told the card and the switch of their carrier.
func (s *site) awaitCarrier(host *harness.Machine, card string) {
	waittest.Until(s.t, "the host is connected", func() bool {
		return strings.Contains(host.Net(s.t, "ip", "link", "show", "dev", card), "state UP") &&
			strings.Contains(s.lan.Wire.Net(s.t, "ip", "-d", "link", "show", "dev", "p-"+hostName), "state forwarding")
	})
}

// hideCard takes the card out of the host, and returns the function that puts it back.
func (s *site) hideCard(host *harness.Machine, m *model) (putBack func() error) {
	host.Net(s.t, "ip", "link", "set", m.card, "netns", s.lan.Wire.PID())
	script := fmt.Sprintf("nsenter -t %[1]s -n ip link set %[2]s netns %[3]s; ip addr add %[4]s dev %[2]s; ip link set %[2]s up\n"+
		"ip route add default via %[5]s", s.lan.Wire.PID(), m.card, host.PID(), hostPrefix, m.routerAddress)
	return func() error {
		_, err := harness.Output(host.InNet("sh", "-ec", script))
		return err
	}
}

// delayCard makes the card appear shortly after the plugin has started. The result waits for that, and reports whether
// the card was in time.
func (r *runner) delayCard() (wait func() bool) {
	putBack := r.site.hideCard(r.engine.host(), r.model)
	socket := r.engine.adminSocket()
	var took time.Duration
	done := make(chan error, 1)
	absentAt := time.Now()
	go func() {
		err := waittest.Poll(func() error {
			askedAt := time.Now()
			err := admin.Get(r.t.Context(), socket, admin.PathStatus, new(struct{}))
			if err != nil {
				absentAt = askedAt
			}
			return err
		})
		time.Sleep(cardDelay)
		err = errors.Join(err, putBack())
		took = time.Since(absentAt)
		done <- err
	}()
	return func() bool {
		if err := <-done; err != nil {
			r.t.Fatal(err)
		}
		r.site.awaitCarrier(r.engine.host(), r.model.card)
		return took < longestCardDelay
	}
}

// checkSecondCard fails if a DHCP request has left by the wrong card.
func (r *runner) checkSecondCard() error {
	if r.site.modem == nil || strings.Contains(r.site.modem.Net(r.t, "nft", "list", "ruleset"), "packets 0 ") {
		return nil
	}
	return violationf(closedStaysClosed, "the modem at the host's second card has got a DHCP request")
}
