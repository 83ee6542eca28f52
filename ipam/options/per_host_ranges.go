package options

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/docker/go-plugins-helpers/ipam"
	"go4.org/netipx"

	"github.com/weftnet/weft/internal/input"
	"github.com/weftnet/weft/internal/slaac"
	"github.com/weftnet/weft/ipam/space"
)

// Ranges is the option for the range of the subnet from which addresses are chosen, as in 192.168.1.200-220. It may give
// each host its own, as in host1:192.168.1.64/27,host2:192.168.1.96/27. So the command is the same on all hosts.
const Ranges = "range"

// maxRanges limits the entries of range=, because each is compared with all others.
const maxRanges = 4096

var errRangeForSeveralHosts = errors.New(
	"several hosts would assign the same addresses; write a range for each, as in host1:192.168.1.64/27,host2:192.168.1.96/27")

// rangeEntries splits the value of range=. Host is "" in an entry without a host name. subnet may be zero.
func rangeEntries(value string, subnet netip.Prefix) ([]input.HostValue, error) {
	entries := input.List(value)
	if len(entries) == 0 || len(entries) > maxRanges {
		return nil, fmt.Errorf("%d ranges; write 1 to %d, as in 192.168.1.200-220", len(entries), maxRanges)
	}
	var list []input.HostValue
	for _, entry := range entries {
		if hasNoHost(entry, subnet) {
			list = append(list, input.HostValue{Value: entry})
			continue
		}
		if !strings.Contains(entry, ":") {
			return nil, fmt.Errorf("%q: neither a range nor a host with its range; write 192.168.1.200-220 or HOST:192.168.1.200-220", Clip(entry))
		}
		named, err := input.PerHost(entry)
		if err != nil {
			return nil, err
		}
		list = append(list, named...)
	}
	return list, nil
}

// hasNoHost reports whether an entry of range= is a range without a host name. The entry db:fd00::/120 is ambiguous: it
// counts as the range of the host db if fd00::/120 lies in the subnet.
func hasNoHost(entry string, subnet netip.Prefix) bool {
	_, value, _ := strings.Cut(entry, ":")
	r, err := parseRange(strings.TrimSpace(value))
	if err == nil && (r.From().Is4() || subnet.Contains(r.From())) {
		return false
	}
	address, _, _ := strings.Cut(entry, "/")
	return input.LooksLikeAddress(address)
}

// rangeOn returns a host's range, or the zero range for the whole subnet. It validates the ranges of all hosts, because
// the option is the same on every host.
func rangeOn(req ipam.RequestPoolRequest, host string) (none netipx.IPRange, err error) {
	subnet, _ := netip.ParsePrefix(req.Pool)
	subnet = subnet.Masked()
	all, err := rangeEntries(req.Options[Ranges], subnet)
	if err != nil {
		return none, err
	}
	// The engine sends the same options with both pools of a network.
	six := req.V6 || subnet.Addr().Is6()
	list := slices.DeleteFunc(slices.Clone(all), func(v input.HostValue) bool { return isIPv6(v.Value) != six })
	byHost := slices.ContainsFunc(all, func(v input.HostValue) bool { return v.Host != "" })
	switch {
	case byHost && req.AddressSpace == space.Global:
		return none, errors.New("the leader of a swarm assigns the addresses of all nodes; leave it out, or write one range without a host name")
	case req.Options["dhcp"] != "":
		return none, errors.New("with dhcp, the server assigns the addresses of all hosts; leave it out")
	case req.Options["server"] != "":
		return none, errors.New("with server, the address server chooses addresses; leave it out")
	}
	for _, v := range all {
		if _, err := parseRange(v.Value); err != nil {
			return none, err
		}
		if v.Host == input.OtherHosts {
			return none, errRangeForSeveralHosts
		}
	}
	switch {
	case len(list) == 0 && (!byHost || slaac.IsPlaceholder(subnet.Addr())):
		return none, nil
	case req.SubPool != "":
		return none, errors.New("--ip-range sets the range too; remove one")
	case (!subnet.IsValid() || subnet.Addr().IsUnspecified()) && six:
		return none, errors.New("no IPv6 subnet given; add a second --subnet")
	case !subnet.IsValid() || subnet.Addr().IsUnspecified():
		return none, errors.New("no subnet given; add --subnet")
	}
	if err := checkRanges(list, subnet); err != nil {
		return none, err
	}
	if len(list) == 1 && list[0].Host == "" {
		return parseRange(list[0].Value)
	}
	text, err := input.OnHost(list, host)
	if err != nil {
		return none, fmt.Errorf("subnet %s: %w", subnet, err)
	}
	return parseRange(text)
}

// checkRanges returns an error if a range leaves the subnet, or if two hosts would have the same address.
func checkRanges(list []input.HostValue, subnet netip.Prefix) error {
	var ranges []netipx.IPRange
	for _, v := range list {
		r, err := parseRange(v.Value)
		if err != nil {
			return err
		}
		if err := checkHostBits(v.Value); err != nil && v.Host == "" { // stored networks may have host bits after a host name; see Misreads
			return err
		}
		if err := (space.Pool{Space: space.Local, Prefix: subnet}).WithRange(r).Validate(); err != nil {
			return err
		}
		for i, other := range ranges {
			switch otherHost := list[i].Host; {
			case v.Host == "" && otherHost == "":
				return fmt.Errorf("%s and %s are of one IP family; choose one, or write HOST:RANGE for each host", formatRange(other), formatRange(r))
			case v.Host == "" || otherHost == "":
				return errRangeForSeveralHosts
			case v.Host != otherHost && r.Overlaps(other):
				return fmt.Errorf("%s of %s overlaps %s of %s; choose another", formatRange(r), Clip(v.Host), formatRange(other), Clip(otherHost))
			}
		}
		ranges = append(ranges, r)
	}
	return nil
}
