package policy

import (
	"fmt"
	"strings"
)

// checkAmbiguousPorts returns an error if a protocol without ports stands directly before a protocol with ports, as in
// "tcp,udp 53". The grammar reads that as all of TCP and port 53 of UDP, but most people mean port 53 of both.
func (r Rule) checkAmbiguousPorts() error {
	for i := 1; i < len(r.Ports); i++ {
		whole, numbered := r.Ports[i-1], r.Ports[i]
		if whole.Proto == ICMP || whole.First > 0 || numbered.First == 0 {
			continue
		}
		numbers := clip(portNumbers(r.Ports[i:]))
		return fmt.Errorf("this means all ports of %[1]s; write %[1]s %[3]s %[2]s %[3]s, or for all ports %[2]s %[3]s %[1]s",
			ProtocolName(whole.Proto), ProtocolName(numbered.Proto), numbers)
	}
	return nil
}

// portNumbers returns the numbers that follow the first protocol of a list, as in "53,5353".
func portNumbers(list []Ports) string {
	var numbers []string
	for _, next := range list {
		if next.Proto != list[0].Proto || next.First == 0 {
			break
		}
		numbers = append(numbers, next.numbers())
	}
	return clip(strings.Join(numbers, ","))
}
