package remedy

import "strings"

// LoosenFilter returns the command that makes reverse path filtering loose on some links, and on no others.
func LoosenFilter(links ...string) string {
	words := []string{"sysctl", "-w"}
	for _, link := range links {
		words = append(words, linkSetting(link, "rp_filter=2"))
	}
	return strings.Join(words, " ")
}

// ForwardFrom returns the command that turns IPv4 forwarding on for the packets that arrive on one link.
func ForwardFrom(link string) string { return "sysctl -w " + linkSetting(link, "forwarding=1") }

func linkSetting(link, setting string) string {
	// sysctl takes a dot for a separator, and a slash for the dot in a name such as eth0.10.
	return "net.ipv4.conf." + strings.ReplaceAll(link, ".", "/") + "." + setting
}
