package dhcprules

import (
	"net/netip"
	"slices"
	"testing"

	"go4.org/netipx"
	"pgregory.net/rapid"
)

var (
	old      = netip.MustParseAddr("10.0.0.100")
	typed    = netip.MustParseAddr("10.0.0.101")
	fallback = netipx.MustParseIPRange("10.0.0.240-10.0.0.250")
)

func idle(client string, a netip.Addr) []IdleLease {
	return []IdleLease{{Address: a, Client: client, Reusable: true, Releasable: true}}
}

func expired(heldAtShutdown bool) []IdleLease {
	list := idle("db", old)
	list[0].Expired = true
	list[0].HeldAtShutdown = heldAtShutdown
	return list
}

func underOtherIdentity(a netip.Addr) []IdleLease {
	list := idle("db", a)
	list[0].OtherIdentity = true
	return list
}

// play returns the actions of a request. The server gives the answers in turn, and then grants the address.
func play(q Request, r Records, answers []Answer) (actions []Action) {
	var done []Step
	for {
		step := Next(q, r, done)
		actions = append(actions, step.Action)
		if step.Action == Ask && len(answers) > 0 {
			step.Answer, answers = answers[0], answers[1:]
		} else if !slices.Contains([]Action{Release, Restore, Forget}, step.Action) {
			return actions
		}
		done = append(done, step)
	}
}

func TestStepsOfRequest(t *testing.T) {
	plain := Request{Client: "db", Previous: old}
	withIP := Request{Client: "db", IP: typed, EndpointFollows: true}
	reserved := Request{Client: "db", Reserved: typed}
	taken := map[netip.Addr]bool{typed: true}
	static := []netipx.IPRange{netipx.IPRangeFrom(typed, typed)}
	ofSlot := []IdleLease{{Address: typed, Client: "web.1"}}
	silent, refused := []Answer{Silent}, []Answer{Refused}
	for name, c := range map[string]struct {
		request Request
		records Records
		answers []Answer
		want    []Action
	}{
		"previous address refused": {plain, Records{Idle: idle("db", old)}, refused, []Action{Ask, Forget, Ask}},
		"own lease in the way":     {withIP, Records{Idle: idle("db", old)}, nil, []Action{Release, Ask}},
		"other lease in the way":   {reserved, Records{Idle: idle("web", typed)}, nil, []Action{Release, Ask}},
		"own lease of the address": {withIP, Records{Idle: idle("db", typed)}, nil, []Action{Ask}},
		"other identity":           {reserved, Records{Idle: underOtherIdentity(typed)}, nil, []Action{Release, Ask}},
		"other identity, no --ip":  {plain, Records{Idle: underOtherIdentity(old)}, nil, []Action{Release, Ask}},
		"other identity, refused":  {plain, Records{Idle: underOtherIdentity(old)}, []Answer{Refused, Refused}, []Action{Release, Ask, Release, Ask, Forget, Ask}},
		"other identity, outage":   {plain, Records{Idle: underOtherIdentity(old), Outage: KnownOutage}, nil, []Action{UseIdle}},
		"lease of a swarm's slot":  {reserved, Records{Idle: ofSlot}, refused, []Action{Ask, Fail}},
		"lost release":             {withIP, Records{Idle: idle("web", typed)}, refused, []Action{Release, Ask, Release, Ask}},
		"mistyped address":         {reserved, Records{Idle: idle("db", old)}, []Answer{Refused, Refused}, []Action{Release, Ask, Release, Ask, Restore, Fail}},
		"no time to ask again":     {reserved, Records{Idle: idle("db", old), ShortOfTime: true}, refused, []Action{Release, Ask, Restore, Fail}},
		"running container":        {withIP, Records{InUse: taken, Static: static}, nil, []Action{Deny}},
		"another's reservation":    {withIP, Records{OfOthers: taken, Idle: idle("web", typed)}, nil, []Action{Deny}},
		"static address":           {withIP, Records{Static: static, Idle: idle("db", old)}, nil, []Action{UseStatic}},
		"refused --ip":             {withIP, Records{}, refused, []Action{Ask, Postpone}},
		"--ip without carrier":     {withIP, Records{}, []Answer{NoCarrier}, []Action{Ask, Fail}},
		"full server":              {plain, Records{Idle: idle("web", typed)}, silent, []Action{Ask, Fail}},
		"valid lease":              {plain, Records{Idle: idle("db", old), Fallback: fallback}, silent, []Action{Ask, UseIdle}},
		"known outage":             {plain, Records{Idle: idle("db", old), Outage: KnownOutage}, nil, []Action{UseIdle}},
		"possible outage":          {plain, Records{Fallback: fallback, Outage: PossibleOutage}, nil, []Action{Ask}},
		"reserved, no server":      {reserved, Records{}, silent, []Action{Ask, UseReserved}},
		"expired in a power cut":   {plain, Records{Idle: expired(true)}, silent, []Action{Ask, UseIdle}},
		"expired while stopped":    {plain, Records{Idle: expired(false)}, silent, []Action{Ask, Fail}},
		"expired, fallback range":  {plain, Records{Idle: expired(true), Fallback: fallback}, silent, []Action{Ask, UseFallback}},
		"expired, fallback refuse": {plain, Records{Idle: expired(true), FallbackRefuses: true}, silent, []Action{Ask, Fail}},
	} {
		if got := play(c.request, c.records, c.answers); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

func TestMissingIPv6Lease(t *testing.T) {
	ip6 := netip.MustParseAddr("2001:db8::5")
	for name, c := range map[string]struct {
		request Request
		answer  Answer
		want    Step
	}{
		"weft's driver":     {Request{AcceptsPlaceholder: true}, Silent, Step{Action: UsePlaceholder}},
		"another driver":    {Request{}, Refused, Step{Action: UseUnleased}},
		"--ip6, no server":  {Request{IP: ip6, AcceptsPlaceholder: true}, NoCarrier, Step{Action: UseUnleased, Address: ip6}},
		"new --ip6 refused": {Request{IP: ip6, AcceptsPlaceholder: true}, Refused, Step{Action: Fail}},
		"old --ip6 refused": {Request{IP: ip6, HadIP: true, AcceptsPlaceholder: true}, Refused, Step{Action: UsePlaceholder}},
	} {
		c.request.LeaseOptional = true
		got := Next(c.request, Records{}, []Step{{Action: Ask, Address: c.request.IP, Answer: c.answer}})
		if got.Action != c.want.Action || got.Address != c.want.Address {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// The records change at random between the steps, and no step that can fail succeeds.
func TestRequestEndsAndTakesNothingOfOthers(t *testing.T) {
	const mostSteps = 12
	address := rapid.SampledFrom([]netip.Addr{old, typed})
	optional := rapid.SampledFrom([]netip.Addr{{}, {}, old, typed})
	lease := rapid.Custom(func(r *rapid.T) IdleLease {
		l := idle(rapid.SampledFrom([]string{"db", "web"}).Draw(r, "client"), address.Draw(r, "address"))[0]
		l.Releasable = rapid.Bool().Draw(r, "releasable")
		l.OtherIdentity = rapid.Bool().Draw(r, "other identity")
		return l
	})
	rapid.Check(t, func(r *rapid.T) {
		q := Request{Client: "db", IP: optional.Draw(r, "--ip"), Reserved: optional.Draw(r, "reserved"), Previous: optional.Draw(r, "previous")}
		var done []Step
		for range mostSteps {
			records := Records{
				Idle:   rapid.SliceOfN(lease, 0, 2).Draw(r, "idle"),
				InUse:  rapid.MapOfN(address, rapid.Bool(), 0, 1).Draw(r, "in use"),
				Outage: Outage(rapid.IntRange(0, int(KnownOutage)).Draw(r, "outage")),
			}
			step := Next(q, records, done)
			switch {
			case step.Action == Fail, step.Action == Deny:
				return
			case step.Action >= Ask && records.InUse[step.Address]:
				r.Fatalf("%+v takes the address of a running container", step)
			case !q.Fixed().IsValid() && slices.ContainsFunc(step.Leases, func(l IdleLease) bool { return !q.owns(l) || !l.OtherIdentity }):
				r.Fatalf("%+v, although the user has typed no address", step)
			case step.Action == Ask:
				step.Answer = rapid.SampledFrom([]Answer{Refused, BadOffer, Silent, NoCarrier}).Draw(r, "answer")
			}
			done = append(done, step)
		}
		r.Fatalf("no end after %+v", done)
	})
}
