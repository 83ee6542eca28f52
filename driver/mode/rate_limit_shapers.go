package mode

import (
	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// frameHeader is what Ethernet adds to a packet, in bytes, with two VLAN tags.
const frameHeader = 14 + 2*4

// rates returns the objects that limit and mark the traffic of an endpoint with a veth pair.
func rates(n record.Network, e record.Endpoint, v datapath.Veth) (s datapath.State) {
	r := e.Rates
	if r.In > 0 {
		s.Shapers = append(s.Shapers, shaper(v, r.In, r.Burst))
	}
	if r.Out > 0 {
		out := shaper(v, r.Out, r.Burst)
		out.From = true
		s.Shapers = append(s.Shapers, out)
	}
	if m := (datapath.Marker{Link: v.Name, Set: r.Marked, DSCP: r.DSCP, Priority: r.Priority, Shaped: r.Out > 0}); m != (datapath.Marker{Link: v.Name}) {
		s.Markers = append(s.Markers, m)
	}
	if r.Priority > 0 && !Switched(n) && n.Options.OVS() == "" { // the element restores the priority of routed packets
		for _, a := range e.Addrs {
			s.Elements = append(s.Elements, datapath.Element{Set: datapath.SetPriority, Net: hostPrefix(a.Addr()), ToPort: uint16(r.Priority)})
		}
	}
	return s
}

// shaper returns the Shaper for a rate in bits per second. The default burst is 10 ms of the rate, because a busy host
// may take that long to dequeue the next packet. A burst smaller than one packet would block all traffic.
func shaper(v datapath.Veth, rate uint64, burst uint32) datapath.Shaper {
	s := datapath.Shaper{Link: v.Name, Rate: rate / 8}
	if burst == 0 {
		burst = max(uint32(s.Rate/100), 10*datapath.DefaultMTU)
	}
	burst = max(burst, uint32(v.MTU+frameHeader))
	s.Burst = datapath.ExactBurst(s.Rate, datapath.BucketTicks(s.Rate, burst))
	return s
}
