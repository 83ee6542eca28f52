package hostinfo

import (
	"errors"
	"fmt"
	"runtime"
	"slices"

	"github.com/sirupsen/logrus"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/weftnet/weft/internal/kernel/nft/ruleset"
)

// Feature is a kernel feature that weft needs.
type Feature struct {
	Name string
	For  string // the option that needs the feature; empty if weft cannot work without the feature
}

// PacketWrites is the feature that newer kernels deny outside the first user namespace.
var PacketWrites = Feature{Name: "nftables rules that write into packets", For: "dscp, vip and publish=all"}

// kinds lists the link types that weft creates.
var kinds = []struct {
	Feature
	link func(netlink.LinkAttrs) netlink.Link
}{
	{Feature{Name: "bridge"}, func(a netlink.LinkAttrs) netlink.Link { return &netlink.Bridge{LinkAttrs: a} }},
	{Feature{"vxlan", "mode=overlay"}, func(a netlink.LinkAttrs) netlink.Link {
		return &netlink.Vxlan{LinkAttrs: a, VxlanId: 1, Port: 4793}
	}},
	{Feature{"wireguard", "encrypted=true"}, func(a netlink.LinkAttrs) netlink.Link { return &netlink.Wireguard{LinkAttrs: a} }},
	{Feature{"xfrm", "encrypted=ipsec"}, func(a netlink.LinkAttrs) netlink.Link { return &netlink.Xfrmi{LinkAttrs: a, Ifid: 1} }},
	{Feature{"macvlan", "mode=macvlan"}, func(a netlink.LinkAttrs) netlink.Link {
		return &netlink.Macvlan{LinkAttrs: a, Mode: netlink.MACVLAN_MODE_BRIDGE}
	}},
	{Feature{"ipvlan", "mode=ipvlan"}, func(a netlink.LinkAttrs) netlink.Link {
		return &netlink.IPVlan{LinkAttrs: a, Mode: netlink.IPVLAN_MODE_L2}
	}},
	{Feature{"dummy", "macvlan and ipvlan networks without a parent"}, func(a netlink.LinkAttrs) netlink.Link {
		return &netlink.Dummy{LinkAttrs: a}
	}},
	{Feature{"vlan", "a VLAN as parent, such as eth0.10"}, func(a netlink.LinkAttrs) netlink.Link {
		return &netlink.Vlan{LinkAttrs: a, VlanId: 10, VlanProtocol: netlink.VLAN_PROTOCOL_8021Q}
	}},
}

// missingFeatures returns the features that the kernel lacks.
func missingFeatures(log logrus.FieldLogger) ([]Feature, error) {
	list, err := inNewNamespace(missingFeaturesHere)
	if errors.Is(err, unix.EPERM) {
		log.WithError(err).Debug("cannot look for features of the kernel")
		return nil, nil
	}
	return list, err
}

// inNewNamespace runs a probe in a new network namespace. A probe must try each feature, because a kernel loads modules
// only on demand. The goroutine never unlocks its thread, so the thread and the namespace end with the goroutine.
func inNewNamespace(probe func() ([]Feature, error)) (list []Feature, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() //nolint:forbidigo // it never returns to the host's namespace
		if err = unix.Unshare(unix.CLONE_NEWNET); err != nil {
			err = fmt.Errorf("make a network namespace: %w", err)
			return
		}
		list, err = probe()
	}()
	<-done
	return list, err
}

func missingFeaturesHere() (list []Feature, err error) {
	h, err := netlink.NewHandle(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, fmt.Errorf("open netlink: %w", err)
	}
	defer h.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = "parent"
	veth := &netlink.Veth{LinkAttrs: attrs, PeerName: "peer"}
	if err := h.LinkAdd(veth); err != nil {
		if !absent(err) {
			return nil, fmt.Errorf("make a veth pair: %w", err)
		}
		return []Feature{{Name: "veth"}}, nil
	}
	below, err := h.LinkByName("parent")
	if err != nil {
		return nil, fmt.Errorf("find the veth pair: %w", err)
	}
	for _, k := range kinds {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "one"
		if slices.Contains([]string{"macvlan", "ipvlan", "vlan"}, k.Name) {
			attrs.ParentIndex = below.Attrs().Index
		}
		l := k.link(attrs)
		switch err := h.LinkAdd(l); {
		case absent(err):
			list = append(list, k.Feature)
		case err != nil:
			return nil, fmt.Errorf("make a link of kind %s: %w", k.Name, err)
		default: // delete the link, because the next type cannot share the parent with it
			if err := h.LinkDel(l); err != nil {
				return nil, fmt.Errorf("delete a link of kind %s: %w", k.Name, err)
			}
		}
	}
	list = append(list, missingForRateLimits(h, below.Attrs().Index)...)
	parts, err := missingNftablesHere()
	if err != nil {
		parts = []Feature{inetNAT}
	}
	list = append(list, parts...)
	if slices.Contains(parts, Nftables) {
		return list, nil
	}
	err = transact(ruleset.Support{Writes: true}.Probe)
	if errors.Is(err, unix.EPERM) {
		list = append(list, PacketWrites)
	}
	return list, nil
}

// absent reports whether an error means that the kernel does not support a link type.
func absent(err error) bool { return errors.Is(err, unix.EOPNOTSUPP) }
