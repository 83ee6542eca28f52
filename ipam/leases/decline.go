package leases

import (
	"fmt"
	"strings"
	"time"

	"github.com/weftnet/weft/internal/dhcp"
)

// declinedTime is how long offers of an address are rejected after a device on the LAN was found to use it.
const declinedTime = time.Minute

// declined says when an address was declined, and who uses it.
type declined struct {
	at  time.Time
	why string
}

// Decline records that a device on the LAN, or the host itself, already uses a leased address. why says who uses it.
// Advice after a semicolon in why is dropped, because it applies only to addresses that weft chooses.
func (t *Table) Decline(l *Lease, why error) {
	who, _, _ := strings.Cut(why.Error(), ";")
	l.Conflict, t.declined[l.Lease.Address.Addr()] = true, declined{t.manager.now(), who}
}

// Again returns an error if the server repeats the offer of an address that was just declined.
func (t *Table) Again(offer dhcp.Lease) error {
	a := offer.Address.Addr()
	was, ok := t.declined[a]
	if !ok {
		return nil
	}
	if t.manager.now().Sub(was.at) >= declinedTime {
		delete(t.declined, a)
		return nil
	}
	return fmt.Errorf("%w: %s offers %s again after weft declined it (%s); exclude it from the server's range", dhcp.ErrNoOffer, offer.Server, a, was.why)
}
