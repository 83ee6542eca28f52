package driver

import "github.com/weftnet/weft/driver/record"

// warnOfAccidentalAnycast logs each subnet of mode routed in which weft's IPAM assigns any address without asking other
// hosts. That is no error: the network may be on one host, or all its containers may have --ip. The engine does not tell
// a driver the ranges of its own IPAM, so only `weft doctor` checks those.
func (d *Driver) warnOfAccidentalAnycast(n record.Network) {
	if n.Mode != record.ModeRouted || d.ipam.Source == nil {
		return
	}
	for _, s := range n.Subnets {
		if alone, _ := d.ipam.Source(s.Pool); alone == s.Pool {
			d.log.WithField("network", n.ID).Warnf("subnet %s: other hosts with this network assign the same addresses, which become anycast; "+
				"give each host its own --ip-range, use --ipam-opt space=NAME, or give every container a fixed address", s.Pool)
		}
	}
}
