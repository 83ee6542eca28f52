package mode

import (
	"fmt"

	"github.com/weftnet/weft/driver/record"
	"github.com/weftnet/weft/internal/datapath"
)

// CheckRecording returns an error if the firewall does not see the connections of a network.
func CheckRecording(n record.Network) error {
	switch {
	case n.Options.OVS() != "":
		return fmt.Errorf("network %s: cannot record connections, because frames in Open vSwitch do not pass the host's firewall; "+
			"use a Linux bridge", record.Short(n.ID))
	case len(n.Parents) > 0:
		return fmt.Errorf("network %s: cannot record connections, because frames in mode %s do not pass the host's firewall; "+
			"on a LAN, use an existing bridge: -o bridge=br0", record.Short(n.ID), n.Mode)
	}
	return nil
}

// recordingElements returns the elements that make the firewall record the connections of an endpoint.
func recordingElements(n record.Network, e record.Endpoint) []datapath.Element {
	if !n.Records() {
		return nil
	}
	list := []datapath.Element{{Set: datapath.SetFrameRecorded, Link: record.HostEnd(e.ID)}}
	if Switched(n) { // Containers of other networks may have the same addresses.
		return list
	}
	return append(list, RecordedAddresses(e)...)
}

// RecordedAddresses returns the elements that make the firewall record what the host routes to and from an endpoint.
func RecordedAddresses(e record.Endpoint) (list []datapath.Element) {
	for _, a := range e.Addrs {
		list = append(list, datapath.Element{Set: datapath.SetRecorded, Net: hostPrefix(a.Addr())})
	}
	return list
}
