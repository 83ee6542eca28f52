package options

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"

	"github.com/docker/go-plugins-helpers/ipam"

	"github.com/weftnet/weft/internal/plugin"
	"github.com/weftnet/weft/ipam/book"
	"github.com/weftnet/weft/ipam/space"
)

// Ranges is the option that gives each host its range of the subnet, as in
// host1:192.168.1.64/27,host2:192.168.1.96/27. So the command is the same on all hosts.
const Ranges = "range"

// onHost returns a request as a user would write it for one host only: its range as --ip-range, and
// its link for DHCP.
func onHost(req ipam.RequestPoolRequest, host string) (ipam.RequestPoolRequest, error) {
	_, ranged := req.Options[Ranges]
	link, leased := req.Options["dhcp"]
	if !ranged && !leased {
		return req, nil
	}
	if ranged {
		sub, err := rangeOn(req, host)
		if err != nil {
			return req, fmt.Errorf("ipam option %s: %w", Ranges, err)
		}
		req.SubPool = sub
	}
	req.Options = maps.Clone(req.Options)
	delete(req.Options, Ranges)
	if leased {
		list, err := plugin.PerHost(link)
		if err == nil {
			req.Options["dhcp"], err = plugin.OnHost(list, host)
		}
		if err != nil {
			return req, fmt.Errorf("ipam option dhcp=%s: %w", Clip(link), err)
		}
	}
	return req, nil
}

// rangeOn returns a host's range. It checks those of all hosts, because they are the same everywhere.
func rangeOn(req ipam.RequestPoolRequest, host string) (string, error) {
	subnet, err := netip.ParsePrefix(req.Pool)
	switch {
	case req.AddressSpace == space.Global:
		return "", errors.New("the leader of a swarm assigns the addresses of all nodes; leave it out")
	case req.Options["dhcp"] != "":
		return "", errors.New("with dhcp, the server assigns the addresses of all hosts; leave it out")
	case req.SubPool != "":
		return "", errors.New("--ip-range sets the range too; remove one")
	case err != nil && req.V6:
		return "", errors.New("no IPv6 subnet given; add a second --subnet")
	case err != nil:
		return "", errors.New("no subnet given; add --subnet")
	}
	all, err := plugin.PerHost(req.Options[Ranges])
	if err != nil {
		return "", err
	}
	// Those of the subnet's IP family: the engine sends the same options with both pools of a
	// network.
	var list []plugin.HostValue
	var ranges []netip.Prefix
	for _, v := range all {
		p, err := netip.ParsePrefix(v.Value)
		switch {
		case v.Host == plugin.Others:
			return "", errors.New("several hosts would assign the same addresses; write a range for each, as in host1:192.168.1.64/27,host2:192.168.1.96/27")
		case err != nil:
			return "", fmt.Errorf("%q: not a range; write it as %s:192.168.1.64/27", Clip(v.Value), Clip(v.Host))
		case p.Addr().Is4() != subnet.Addr().Is4():
			continue
		}
		if err := book.CheckRange(subnet.Masked(), p.Masked()); err != nil {
			return "", err
		}
		for i, o := range ranges {
			if o.Overlaps(p) && list[i].Host != v.Host {
				return "", fmt.Errorf("%s of %s overlaps %s of %s; choose another", p, Clip(v.Host), o, Clip(list[i].Host))
			}
		}
		list, ranges = append(list, v), append(ranges, p)
	}
	sub, err := plugin.OnHost(list, host)
	if err != nil {
		return "", fmt.Errorf("subnet %s: %w", subnet, err)
	}
	return sub, nil
}
