package dhcprules

import (
	"cmp"
	"net/netip"
	"slices"
)

// Action is what a step does.
type Action int

// The actions. Those from Ask on end the request if they succeed.
const (
	Fail           Action = iota // return the server's refusal or silence
	Deny                         // return which container has the address, its reservation or its pin
	Release                      // release the idle leases at the server, and keep their records
	Restore                      // request the released idle lease of the address again
	Forget                       // delete the client's idle lease of the address, which the server has refused
	Ask                          // request the address from the server, or any if it is zero
	UseStatic                    // assign the address without DHCP, and then release the idle leases
	UseIdle                      // assign the address of an idle lease, and confirm that later
	UseReserved                  // assign the reserved address, and lease it later
	UseFallback                  // assign an address of dhcp_fallback
	Postpone                     // assign the address, and request it again with the endpoint's MAC address
	UseUnleased                  // assign the IPv6 address without a lease, or a random one of the pool if it is zero
	UsePlaceholder               // assign an IPv6 address outside the pool
)

// Answer is the reason why an Ask has brought no address.
type Answer int

// The values of Answer.
const (
	NotAsked  Answer = iota
	Refused          // a DHCPNAK, or the offer of another address
	BadOffer         // only offers of addresses that are taken
	Silent           // no reply: the server is away or full, or ignores the client
	NoCarrier        // the link is missing, or down
)

// Step is one step of a request.
type Step struct {
	Action  Action
	Address netip.Addr
	Leases  []IdleLease // for Release and UseStatic
	Answer  Answer      // for Ask; the caller sets it afterwards
}

// maxReleases is how often a request releases the leases in its way. A release gets no reply, so only a refusal shows
// that it may have been lost.
const maxReleases = 2

// Next returns the next step of a request. done has the earlier steps, none of which has brought an address. Every
// request ends after a few steps, however the records change in between.
func Next(q Request, r Records, done []Step) Step {
	s := start{q, r, done}
	fixed := q.Fixed()
	if r.unavailable(fixed) {
		return Step{Action: Deny, Address: fixed}
	}
	if r.isStatic(fixed) {
		return Step{Action: UseStatic, Address: fixed, Leases: InTheWay(q, r.Idle)}
	}
	switch asked := s.last(Ask); asked.Answer {
	case NotAsked:
		return s.beforeAsking()
	case Refused, BadOffer:
		return s.afterRefusal(asked)
	default:
		return s.afterSilence(asked)
	}
}

// start has the arguments of Next.
type start struct {
	Request
	Records
	done []Step
}

// beforeAsking does not wait for a server that has just failed to answer, if the container can do without it.
func (s start) beforeAsking() Step {
	if step, ok := s.withoutServer(); ok && s.Outage != NoOutage {
		return step
	}
	if s.Outage == KnownOutage && s.mayFallBack() {
		return Step{Action: UseFallback}
	}
	return s.askForOwn()
}

// afterRefusal never makes an address static: the server may hold it for a device that sleeps.
func (s start) afterRefusal(asked Step) Step {
	fixed := s.Fixed()
	if s.count(Release) > 0 && s.count(Ask) < maxReleases && !s.ShortOfTime {
		return s.askForOwn()
	}
	if a := s.releasedInVain(); a.IsValid() && fixed.IsValid() && s.count(Restore) == 0 {
		return Step{Action: Restore, Address: a}
	}
	if asked.Answer == Refused && s.mayPostpone() {
		return Step{Action: Postpone, Address: fixed}
	}
	if s.hasIdleLease(asked.Address) && s.count(Forget) == 0 {
		return Step{Action: Forget, Address: asked.Address}
	}
	if !fixed.IsValid() && asked.Address.IsValid() {
		return Step{Action: Ask}
	}
	return s.withoutLease(asked.Answer)
}

// afterSilence releases nothing to make room, because a full server looks like one that is away.
//
// systemd-networkd does not answer a client that has a reservation and a lease of another address. That looks like an
// outage too, so the container starts with its idle lease.
func (s start) afterSilence(asked Step) Step {
	if step, ok := s.withoutServer(); ok {
		return step
	}
	if s.mayFallBack() {
		return Step{Action: UseFallback}
	}
	if asked.Answer == Silent && s.mayPostpone() { // some servers ignore unknown MAC addresses
		return Step{Action: Postpone, Address: s.IP}
	}
	return s.withoutLease(asked.Answer)
}

// withoutLease ends a request that has got no lease. It prefers a placeholder, because the pool's prefix may be outdated,
// and the container would get no replies to a source address in it.
func (s start) withoutLease(answer Answer) Step {
	refused := answer == Refused || answer == BadOffer
	switch {
	case !s.LeaseOptional:
		return Step{Action: Fail}
	case s.IP.IsValid() && !refused:
		return Step{Action: UseUnleased, Address: s.IP}
	case s.IP.IsValid() && !s.HadIP: // the user must learn that a newly chosen --ip6 is not available
		return Step{Action: Fail}
	case s.AcceptsPlaceholder:
		return Step{Action: UsePlaceholder}
	}
	return Step{Action: UseUnleased}
}

// askForOwn returns the request for the fixed or the previous address, or else the release that has to come first.
func (s start) askForOwn() Step {
	obstacles := InTheWay(s.Request, s.Idle)
	if len(obstacles) > 0 && s.count(Release) <= s.count(Ask) {
		return Step{Action: Release, Leases: obstacles}
	}
	return Step{Action: Ask, Address: cmp.Or(s.Fixed(), s.preferred())}
}

// InTheWay returns the idle leases for which a server would refuse a request its address.
func InTheWay(q Request, idle []IdleLease) (obstacles []IdleLease) {
	for _, l := range idle {
		if l.Releasable && !l.Expired && q.isBlockedBy(l) {
			obstacles = append(obstacles, l)
		}
	}
	return obstacles
}

// isBlockedBy is true for another client's lease of the fixed address, and for the client's own lease if that has
// another address than the fixed one, or another identity.
func (q Request) isBlockedBy(l IdleLease) bool {
	fixed := q.Fixed()
	if !q.owns(l) {
		return l.Address == fixed
	}
	return l.OtherIdentity || fixed.IsValid() && l.Address != fixed
}

func (q Request) owns(l IdleLease) bool { return l.Reusable && l.Client == q.Client }

func (s start) hasIdleLease(a netip.Addr) bool {
	return slices.ContainsFunc(s.Idle, func(l IdleLease) bool { return s.owns(l) && l.Address == a })
}

// releasedInVain returns the address that the client has given up for this request, or the zero Addr. A mistyped --ip
// must not cost a container its lease.
func (s start) releasedInVain() netip.Addr {
	for _, step := range s.done {
		for _, l := range step.Leases {
			if s.owns(l) && !l.Released {
				return l.Address
			}
		}
	}
	return netip.Addr{}
}

// preferred returns the client's previous address, or the zero Addr if that has another use now.
func (s start) preferred() netip.Addr {
	a := s.Previous
	leasedToOther := slices.ContainsFunc(s.Idle, func(l IdleLease) bool {
		return l.Address == a && l.Client != s.Client && l.Held()
	})
	if s.unavailable(a) || leasedToOther || s.isStatic(a) && !s.hasIdleLease(a) {
		return netip.Addr{}
	}
	return a
}

// withoutServer returns the step with which the container gets its own address while no server answers.
func (s start) withoutServer() (step Step, ok bool) {
	if l, ok := ReusableLease(s.Request, s.Records); ok && s.count(UseIdle) == 0 {
		return Step{Action: UseIdle, Address: l.Address}, true
	}
	// A reserved address needs no lease, because its container may be the LAN's DHCP server.
	if s.Reserved.IsValid() && s.Reserved == s.Fixed() && s.count(UseReserved) == 0 {
		return Step{Action: UseReserved, Address: s.Reserved}, true
	}
	return Step{}, false
}

// CanStartWithoutServer reports whether the container gets its own address even if no server answers.
func CanStartWithoutServer(q Request, r Records, done []Step) bool {
	_, ok := start{q, r, done}.withoutServer()
	return ok
}

// ReusableLease returns the idle lease with which a container can start while no server answers: that of its client,
// or else, for a client without a name, the lowest of another such client.
func ReusableLease(q Request, r Records) (best IdleLease, ok bool) {
	s := start{Request: q, Records: r}
	for _, l := range r.Idle {
		if !s.mayReuse(l) {
			continue
		}
		if q.owns(l) {
			return l, true
		}
		if !ok || l.Address.Less(best.Address) {
			best, ok = l, true
		}
	}
	return best, ok
}

func (s start) mayReuse(l IdleLease) bool {
	fixed := s.Fixed()
	bothNumbered := s.Numbered && l.Numbered
	switch {
	case !l.Reusable, s.unavailable(l.Address):
		return false
	case l.Client != s.Client && !bothNumbered:
		return false
	case fixed.IsValid() && l.Address != fixed:
		return false
	case bothNumbered && l.Explicit && !fixed.IsValid(): // its own container can start with no other address
		return false
	case l.Expired: // RFC 2131, 3.7 forbids this, but Docker starts a container only once
		return l.HeldAtShutdown && !s.FallbackRefuses && !s.fallbackApplies()
	}
	return true
}

func (s start) mayFallBack() bool { return s.fallbackApplies() && s.count(UseFallback) == 0 }

func (s start) fallbackApplies() bool {
	return s.Fallback.IsValid() && (!s.IP.IsValid() || s.Fallback.Contains(s.IP))
}

// mayPostpone reports whether the server may yet grant the address of --ip to the MAC address of --mac-address. Nobody
// reserves an address of dhcp_fallback there.
func (s start) mayPostpone() bool {
	return s.EndpointFollows && s.IP.Is4() && !s.Fallback.Contains(s.IP)
}

// last returns the latest step with an action, or the zero Step.
func (s start) last(action Action) Step {
	for _, step := range slices.Backward(s.done) {
		if step.Action == action {
			return step
		}
	}
	return Step{}
}

func (s start) count(action Action) (n int) {
	for _, step := range s.done {
		if step.Action == action {
			n++
		}
	}
	return n
}
