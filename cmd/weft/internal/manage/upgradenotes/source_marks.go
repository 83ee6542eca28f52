package upgradenotes

import "strings"

// findSandboxesBesideTPROXY names the networks with egress_allow on a host with a transparent proxy. Such a network may
// need src_valid_mark, with which the kernel drops the packets that TPROXY has marked.
func findSandboxesBesideTPROXY(f Facts) (notes []string) {
	for _, n := range f.Networks {
		if n.Options["egress_allow"] != "" && f.hasTPROXY() {
			notes = append(notes, subject(n)+": with a published port, weft now sets src_valid_mark if the host uses rp_filter, "+
				"which can break this host's TPROXY rules; to avoid that, publish no port there, and reach its containers through a reverse proxy")
		}
	}
	return notes
}

func (f Facts) hasTPROXY() bool {
	for _, listing := range f.Rules().Iptables {
		if strings.Contains(listing.Text, " -j TPROXY ") {
			return true
		}
	}
	for _, listing := range f.Rules().Nftables {
		if strings.Contains(listing.Text, "tproxy ") {
			return true
		}
	}
	return false
}
