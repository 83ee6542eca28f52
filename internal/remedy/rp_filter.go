package remedy

import "strings"

// LoosenFilter returns the command that makes reverse path filtering loose on some links, and on no others.
func LoosenFilter(links ...string) string {
	words := []string{"sysctl", "-w"}
	for _, link := range links {
		// sysctl takes a dot for a separator, and a slash for the dot in a name such as eth0.10.
		words = append(words, "net.ipv4.conf."+strings.ReplaceAll(link, ".", "/")+".rp_filter=2")
	}
	return strings.Join(words, " ")
}
