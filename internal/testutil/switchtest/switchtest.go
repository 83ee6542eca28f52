// Package switchtest has nftables scripts that make a link behave like a port of a managed switch.
package switchtest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// Snooping drops the DHCPv4 requests whose chaddr is not the source of their frame. nftables cannot compare two fields,
// so each bit has its rules.
func Snooping(port string) string {
	const source, chaddr = 6, 8 + 28 // the offsets in the frame and in the UDP datagram
	var rules strings.Builder
	for bit := range 48 {
		mask := 1 << (bit % 8)
		for _, value := range []int{0, mask} {
			fmt.Fprintf(&rules, "udp dport 67 @ll,%d,8 & %d == %d @th,%d,8 & %[2]d != %[3]d drop\n", 8*(source+bit/8), mask, value, 8*(chaddr+bit/8))
		}
	}
	return fmt.Sprintf("table netdev snooping { chain port { type filter hook ingress device %q priority 0; %s }; }", port, &rules)
}

// OnlyMAC drops the frames of all sources but one. Its table is netdev onlymac.
func OnlyMAC(port, mac string) string {
	return fmt.Sprintf("table netdev onlymac { chain port { type filter hook ingress device %q priority 0; ether saddr != %s drop; }; }", port, mac)
}

// Learn records the source of each frame before any filter, as port security does.
func Learn(port string) string {
	return fmt.Sprintf(`table netdev learn { set sources { type ether_addr; flags dynamic; }
		chain port { type filter hook ingress device %q priority -1; add @sources { ether saddr }; }; }`, port)
}

// ListLearned prints the input of [Sources].
const ListLearned = "list set netdev learn sources"

var macPattern = regexp.MustCompile(`\w\w(:\w\w){5}`)

// Sources returns the sorted MAC addresses in the output of [ListLearned].
func Sources(listing string) []string {
	return slices.Sorted(slices.Values(macPattern.FindAllString(listing, -1)))
}
